"""The good set-ups and the mutants of Kamaji, kcp and Cluster API on their real CRDs, and the states of a vcluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.catalogue.system_checks import CHECKS
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems import cluster_api, kamaji, kcp, vcluster
from tests import detection
from tests.integration.helpers.statuses import kept

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.registry import System
    from tests.integration.setups.helpers.lab import Lab

SYSTEMS = (kamaji.SYSTEM, kcp.SYSTEM, cluster_api.SYSTEM)
GOOD = Mutant(title="the good set-up", checks=["AVL-ALL-000"], name="good")
FALSE = """status:
  conditions: [{type: %s, status: 'False', reason: A, message: a, lastTransitionTime: '2026-01-01T00:00:00Z'}]"""


@pytest.fixture(scope="module")
def host(lab: Lab) -> Cluster:
    lab.install_crds("kamaji")
    lab.install_crds("kcp", "Workspace", "APIBinding")
    lab.install_crds(
        "cluster-api", "Cluster", "KubeadmControlPlane", "MachineDeployment", "MachineHealthCheck"
    )
    return lab.cluster


def failures(host: Cluster, system: System, mutant: Mutant) -> dict[str, list[Finding]]:
    """Returns the failed findings of each check that has some. Every other subject must have passed."""
    failed = {}
    with kept(host, mutant, system.fixtures / "good.yaml"):
        for function in (function for owner, function in CHECKS.items() if owner is system):
            judge, spec = Judge(), spec_of(function)
            host.snapshot.forget()
            function(cluster=host, judge=judge)
            assert spec
            judge.findings = [f for f in judge.findings if not f.seen.endswith("is still starting")]
            assert set(judge.count()) in ({"passed"}, {"failed"}, {"passed", "failed"}), (
                judge.findings
            )
            if findings := [f for f in judge.findings if f.verdict is Verdict.FAILED]:
                failed[spec.id] = findings
    return failed


def test_absent_systems_are_omitted_from_the_report(lab: Lab) -> None:
    results = lab.run("TEN-VCL-001", "AVL-VCL-001")
    assert {(result.verdict, result.reason) for result in results.values()} == {
        (Verdict.NOT_EVALUATED, "there is no vcluster")
    }
    assert (lab.home.work / "out" / "record.jsonl").read_text().count("system-absent") == 2


@pytest.mark.parametrize("system", SYSTEMS, ids=lambda system: system.name)
def test_the_good_set_up_passes_and_each_mutant_fails(host: Cluster, system: System) -> None:
    assert failures(host, system, GOOD) == {}
    for mutant in mutants.of_system(system).values():
        if mutant.base == "good":
            detection.assert_detected(mutant, failures(host, system, mutant))


@pytest.mark.parametrize(
    ("system", "kind", "patch", "codes"),
    [
        (kamaji.SYSTEM, "DataStore", "", {"not-ready:DataStore"}),
        (
            kcp.SYSTEM,
            "Workspace",
            "status: {phase: Initializing, initializers: ['root:policies']}",
            {"not-ready"},
        ),
        (kcp.SYSTEM, "APIBinding", "status: {phase: Binding}", {"not-ready"}),
        (cluster_api.SYSTEM, "Cluster", FALSE % "Available", {"not-ready"}),
        (cluster_api.SYSTEM, "KubeadmControlPlane", "status: {readyReplicas: 2}", {"not-ready"}),
        (
            cluster_api.SYSTEM,
            "MachineHealthCheck",
            FALSE % "RemediationAllowed",
            {"not-ready:remediation"},
        ),
        (cluster_api.SYSTEM, "MachineHealthCheck", "", {"no-health-check"}),
        (vcluster.SYSTEM, "ResourceQuota", "", {"no-quota"}),
        (
            vcluster.SYSTEM,
            "NetworkPolicy",
            "",
            {"pods-not-isolated:Egress", "pods-not-isolated:Ingress"},
        ),
        (
            vcluster.SYSTEM,
            "NetworkPolicy",
            "spec: {egress: []}",
            {"guest-api-blocked", "guest-dns-blocked"},
        ),
    ],
    ids=lambda value: value[:20] if isinstance(value, str) else "",
)
def test_a_state_has_its_cause_code(
    host: Cluster, system: System, kind: str, patch: str, codes: set[str]
) -> None:
    """An empty patch removes the object."""
    change = Change(kind=kind, patch=yaml.safe_load(patch), delete=not patch)
    failed = failures(host, system, GOOD.model_copy(update={"patch": [change]}))
    assert {finding.code for findings in failed.values() for finding in findings} == codes
