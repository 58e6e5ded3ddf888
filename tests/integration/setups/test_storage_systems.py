"""The good set-ups and the mutants of Rook and Longhorn on their real CRDs, which reject or prune unknown fields."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems import longhorn, rook
from pytest_k8sha.systems.longhorn import checks as longhorn_checks
from pytest_k8sha.systems.longhorn import placement, recurring_jobs
from pytest_k8sha.systems.rook import checks as rook_checks
from tests import detection
from tests.integration.helpers.statuses import kept

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.registry import System
    from tests.integration.setups.helpers.lab import Lab

CHECKS = {
    rook.SYSTEM: {
        "AVL-STO-001": rook_checks.check_ceph,
        "AVL-STO-007": rook_checks.check_failure_domains,
    },
    longhorn.SYSTEM: {
        "AVL-STO-002": longhorn_checks.check_volumes,
        "AVL-STO-005": recurring_jobs.judge_volumes,
        "AVL-STO-008": placement.check_placement,
    },
}
GOOD = Mutant(title="the good set-up", checks=["AVL-ALL-000"], name="good")
REQUIRED = {
    rook.SYSTEM: [
        Change(kind="CephFilesystem", patch={"spec": {"metadataServer": {"activeCount": 1}}})
    ]
}
"""Fields that the real CRDs require and no check reads."""


@pytest.fixture(scope="module")
def storage_cluster(lab: Lab) -> Cluster:
    lab.install_crds("rook")
    lab.install_crds(
        "longhorn", "Backup", "BackupTarget", "Node", "RecurringJob", "Replica", "Setting", "Volume"
    )
    return lab.cluster


def run(cluster: Cluster, system: System, mutant: Mutant) -> dict[str, Judge]:
    """Returns the judge of each check of the system."""
    complete, results = (
        mutant.model_copy(update={"patch": [*REQUIRED.get(system, []), *mutant.patch]}),
        {},
    )
    with kept(cluster, complete, system.fixtures / "good.yaml"):
        for check_id, function in CHECKS[system].items():
            judge = Judge()
            function(cluster=cluster, judge=judge)
            results[check_id] = judge
    return results


@pytest.mark.parametrize("system", CHECKS, ids=lambda system: system.name)
def test_the_good_set_up_passes(storage_cluster: Cluster, system: System) -> None:
    results = {
        check: judge.conclude() for check, judge in run(storage_cluster, system, GOOD).items()
    }
    assert {verdict for verdict, _ in results.values()} == {Verdict.PASSED}, results


@pytest.mark.parametrize(
    ("system", "mutant"),
    [
        pytest.param(system, mutant, id=mutant.name)
        for system in CHECKS
        for mutant in mutants.load([system.fixtures / "mutants" / "storage"]).values()
    ],
)
def test_the_mutant_fails(storage_cluster: Cluster, system: System, mutant: Mutant) -> None:
    detection.assert_detected(mutant, run(storage_cluster, system, mutant))


def test_monitors_on_two_nodes_of_one_zone(storage_cluster: Cluster) -> None:
    zones = {
        name_of(node): labels_of(node)[ZONE]
        for node in storage_cluster.resource("v1", "Node").list()
    }
    neighbour = next(
        name for name, zone in zones.items() if zone == zones["node-0"] and name != "node-0"
    )
    moved = Change(kind="Pod", name="mon-2", patch={"spec": {"nodeName": neighbour}})
    judge = run(storage_cluster, rook.SYSTEM, GOOD.model_copy(update={"patch": [moved]}))[
        "AVL-STO-007"
    ]
    (failed,) = (finding for finding in judge.findings if finding.verdict is Verdict.FAILED)
    assert (failed.code, f"zone {zones['node-0']}" in failed.seen) == ("monitors-share-zone", True)
