"""Linkerd's fixtures and the configuration of its mesh trials on the real CRDs."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.meshes.mesh import MeshService
from pytest_k8sha.systems import linkerd
from pytest_k8sha.systems.linkerd import checks
from pytest_k8sha.systems.linkerd.service_meshes import Linkerd
from tests.integration.helpers.statuses import kept

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from tests.integration.setups.helpers.lab import Lab

GOOD = Mutant(title="the good set-up", checks=["AVL-ALL-000"], name="good")
MUTANTS = mutants.load([linkerd.SYSTEM.fixtures / "mutants" / "linkerd"])


@pytest.fixture(scope="module")
def meshed(lab: Lab) -> Cluster:
    lab.install_crds("linkerd")
    return lab.cluster


@pytest.mark.parametrize("mutant", [GOOD, *MUTANTS.values()], ids=lambda mutant: mutant.name)
def test_only_the_check_of_a_mutant_fails(meshed: Cluster, mutant: Mutant) -> None:
    judges = {check: Judge() for check in ("TEN-LKD-001", "AVL-LKD-001", "FLT-LKD-001")}
    with kept(meshed, mutant, linkerd.SYSTEM.fixtures / "good.yaml"):
        meshed.snapshot.forget()
        checks.check_policies(cluster=meshed, judge=judges["TEN-LKD-001"])
        checks.check_traffic(cluster=meshed, judge=judges["AVL-LKD-001"], namespaces=[])
        checks.check_links(cluster=meshed, judge=judges["FLT-LKD-001"])
    expected = {
        check: Verdict.FAILED if check in mutant.checks else Verdict.PASSED for check in judges
    }
    assert {check: judge.conclude()[0] for check, judge in judges.items()} == expected


def test_the_crds_accept_the_configuration_of_each_trial(meshed: Cluster) -> None:
    """A server-side apply rejects a field that the schema does not have."""
    mesh, service = Linkerd(), MeshService(meshed, "default")
    for obj in (
        *mesh.require_mtls(service),
        *mesh.allow_only(service, "caller", "GET", "/allowed"),
        *mesh.split(service, {"a": 100, "b": 0}),
    ):
        stored = meshed.resource(obj["apiVersion"], obj["kind"]).apply(obj, "default")
        assert obj["spec"].keys() <= stored["spec"].keys()
