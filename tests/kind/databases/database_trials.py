"""Runs the database checks on the set-ups of one product: good ones and mutants, each in its own namespace."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from inspect import signature
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.stateful import (
    database_leader_loss,
    database_replicas,
    database_replication,
)
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.failover_verdict import TABLE
from pytest_k8sha.experiments.databases.named import NamedDatabase
from pytest_k8sha.experiments.databases.operators import Database
from pytest_k8sha.experiments.probes import traffic_thresholds
from tests import porcupine
from tests.kind import kind_clusters, serving_rig

CHECKS = {
    "AVL-DBS-001": database_replication.check_replication,
    "AVL-DBS-006": database_replicas.check_read_only_replicas,
    "AVL-DBS-007": database_replicas.check_services,
    "AVL-DBS-005": database_replicas.check_restarted_replica,
    "AVL-DBS-002": database_leader_loss.check_killed_leader,
    "AVL-DBS-003": database_leader_loss.check_frozen_leader,
    "AVL-DBS-008": database_leader_loss.check_drained_primary,
    "AVL-DBS-009": database_leader_loss.check_partition_from_replicas,
    "AVL-DBS-010": database_leader_loss.check_partition_from_api,
    "AVL-DBS-011": database_leader_loss.check_isolated_primary,
}
"""In the order of the suite."""


def image(script: str, *arguments: str) -> str:
    """Returns the image that a script of ci/ builds. Skips if this machine cannot build it."""
    root = kind_clusters.ROOT
    done = processes.run(
        [root / "ci" / "install" / script, *arguments],
        cwd=root,
        timeout=880,
        check=False,
        env=dict(os.environ),
    )
    if done.code == 75:
        pytest.skip(f"ci/{script} cannot build its image: {(done.stdout + done.stderr)[-2000:]}")
    assert done.code == 0, done.stdout + done.stderr
    return done.stdout.strip().splitlines()[-1]


def figure(text: str) -> None:
    """Prints a measured result; ``pytest -s`` or ``-rP`` shows it."""
    sys.stdout.write(f"\nFIGURE {text}\n")


def good(name: str, base: str) -> Mutant:
    """A set-up without changes: the file ``BASE.yaml`` of the system's fixtures, in the namespace ``name``."""
    return Mutant(title="unchanged", checks=list(CHECKS), name=name, base=base)


def pairs(setups: Sequence[Mutant]) -> list[tuple[str, str]]:
    """The check and the namespace of each result, in the order in which to ask for them."""
    return [
        (check, str(setup.name)) for check in CHECKS for setup in setups if check in setup.checks
    ]


@dataclass
class Trials:
    """Runs a check when it is first asked for, on all set-ups that name it at once."""

    cluster: Cluster
    setups: Sequence[Mutant]
    folder: Path
    within: str
    judges: dict[str, Judge] = field(default_factory=dict)

    def databases(self, *namespaces: str) -> list[Database]:
        """Returns their databases, with the entries of ``plan: {databases: [...]}`` of each set-up."""
        named = [
            NamedDatabase.model_validate({**entry, "namespace": setup.name})
            for setup in self.setups
            for entry in setup.plan.get("databases", [])
        ]
        return database_replication.found(self.cluster, namespaces, entries=named)

    def findings(self, check: str, namespace: str) -> list[Finding]:
        if check not in self.judges:
            self._run(check)
        return [
            finding
            for finding in self.judges[check].findings
            if f" {namespace}/" in finding.subject
        ]

    def verdict(self, check: str, namespace: str) -> tuple[str, str]:
        """Returns the verdict, and all findings as text."""
        findings = self.findings(check, namespace)
        return str(Judge(findings=findings).conclude()[0]), serving_rig.format_findings(findings)

    def codes(self, check: str, namespace: str) -> set[str]:
        """Returns the cause codes of the failed findings, and ``inconclusive`` if a finding is that."""
        findings = self.findings(check, namespace)
        assert findings
        unsure = {"inconclusive" for finding in findings if finding.verdict is Verdict.INCONCLUSIVE}
        return unsure | {finding.code for finding in findings if finding.verdict is Verdict.FAILED}

    def outages(self, check: str, namespace: str) -> list[str]:
        """Returns the endpoints whose outage was measured."""
        self.findings(check, namespace)
        names = [
            one.name
            for one in self.judges[check].measures
            if one.outage and f" {namespace}/" in one.name
        ]
        return sorted(
            {name.partition(" through ")[2] for name in names} - {""},
            key=lambda name: name.replace(":", " "),
        )

    def _run(self, check: str) -> None:
        judge, started = self.judges.setdefault(check, Judge(rule=check)), clock.now()
        arguments = {
            "cluster": self.cluster,
            "databases": self.databases(
                *(str(setup.name) for setup in self.setups if check in setup.checks)
            ),
            "thresholds": traffic_thresholds.read([f"leader within {self.within}"]),
            "private_folder": self.folder,
            "judge": judge,
        }
        with porcupine.judging_recorded_histories():
            CHECKS[check](**{name: arguments[name] for name in signature(CHECKS[check]).parameters})
        figure(f"{check} took {clock.now() - started:.0f} s")
        for row in judge.tables.get(TABLE, []):
            figure(" | ".join(map(str, row.values())))


def deploy(cluster: Cluster, fixtures: Path, setup: Mutant, values: Mapping[str, str]) -> None:
    """Applies a set-up. Its file uses the namespace ``shop``, and ``${space}`` wherever else it needs the name."""
    changed = setup.changed(manifests.load([fixtures / f"{setup.base}.yaml"]))
    objects = manifests.substitute(changed, {**values, "space": str(setup.name)})
    cluster.apply([serving_rig.moved(one, str(setup.name)) for one in manifests.in_order(objects)])


def await_replication(cluster: Cluster, namespace: str) -> None:
    """Waits until every database of the namespace has a primary whose writes reach all replicas."""

    def replicating() -> bool:
        try:
            databases = operators.discover(cluster, [namespace])
            lagging = [database.lagging(5) for database in databases]
        except K8shaError as error:
            raise AssertionError(str(error)) from error
        assert databases
        assert not any(lagging), lagging
        return True

    eventually(replicating, what=f"the databases in {namespace} replicate", timeout=400, interval=2)


@contextmanager
def running(
    cluster: Cluster,
    fixtures: Path,
    setups: Sequence[Mutant],
    images: Mapping[str, str],
    folder: Path,
    within: str = "60s",
) -> Iterator[Trials]:
    """Deploys the set-ups, and waits until they are ready. ``images`` are variables of their files."""
    for name in images.values():
        cluster.load_image(name)
    try:
        for setup in setups:
            deploy(cluster, fixtures, setup, images)
        serving_rig.whole(cluster, [str(setup.name) for setup in setups], timeout=600)
        for setup in setups:
            if setup.checks != ["AVL-DBS-001"]:
                await_replication(cluster, str(setup.name))
        yield Trials(cluster, setups, folder, within)
    finally:
        for setup in setups:
            cluster.delete_namespace(str(setup.name), wait=False)
