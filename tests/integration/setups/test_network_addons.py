"""The fixtures of Cilium and Calico on their real CRDs, and Cilium's cluster mesh on two clusters."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.systems import calico, cilium
from pytest_k8sha.systems.cilium.checks import check_mesh
from tests import detection
from tests.conftest import kept

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.core.registry import System
    from tests.integration.setups.helpers.lab import Lab

WITHOUT_REAL_CRD = {"TigeraStatus"}


@pytest.fixture(scope="module")
def east(lab: Lab) -> Cluster:
    lab.install_crds("cilium", "CiliumNode", "CiliumNetworkPolicy")
    lab.install_crds("calico", "IPPool", "BGPConfiguration", "BGPPeer", "NetworkPolicy")
    lab.cluster.apply(
        [
            obj
            for system in (cilium, calico)
            for obj in good(system.SYSTEM)
            if obj["kind"] == "Namespace"
        ]
    )
    return lab.cluster


def good(system: System) -> list[dict[str, Any]]:
    return manifests.load([system.fixtures / "good.yaml"])


@pytest.mark.parametrize("system", [cilium.SYSTEM, calico.SYSTEM], ids=lambda system: system.name)
def test_the_real_crds_accept_the_good_set_up_and_each_mutant(
    east: Cluster, system: System
) -> None:
    """The validation is strict, so an unknown field is an error."""
    of_state = [mutant for mutant in mutants.of_system(system).values() if mutant.base == "good"]
    variants = [good(system), *(mutant.changed(good(system)) for mutant in of_state)]
    for obj in (obj for objects in variants for obj in objects):
        if "/" in obj["apiVersion"] and obj["kind"] not in WITHOUT_REAL_CRD:
            assert east.resource(obj["apiVersion"], obj["kind"]).create(obj, dry_run=True)["spec"]


def test_a_mesh_of_two_clusters(east: Cluster, tmp_path: Path) -> None:
    (mutant,) = (
        m for m in mutants.of_system(cilium.SYSTEM).values() if m.checks == ["FLT-CIL-002"]
    )
    kinds = {"Namespace", "ConfigMap", "Service"}
    east.apply([obj for obj in good(cilium.SYSTEM) if obj["kind"] in kinds])
    with kept(tmp_path / "kept", "west=local,nodes=0") as local:
        west = Cluster(
            local.state, LocalProvider(), run=Run("r-west", "test", 2**31), private=tmp_path
        )

        def run(*connected: str) -> list[Finding]:
            judge, plan = (
                Judge(),
                Plan.model_validate(
                    {"networks": [{"clusters": [*connected]}] if connected else []}
                ),
            )
            fleet = Fleet({east.name: east, west.name: west}, {}, {})
            check_mesh(cluster=east, fleet=fleet, federation_plan=plan, judge=judge)
            return judge.findings

        west.apply([obj for obj in mutant.changed(good(cilium.SYSTEM)) if obj["kind"] in kinds])
        assert [finding.verdict for finding in run()] == ["not evaluated"]
        findings = run(east.name, west.name)
        assert [finding.verdict for finding in findings] == ["failed", "failed"]
        detection.assert_detected(mutant, {"FLT-CIL-002": findings})
        west.apply([obj for obj in good(cilium.SYSTEM) if obj["kind"] == "Service"])
        west.resource("v1", "ConfigMap").patch(
            "cilium-config", {"data": {"cluster-id": "2"}}, "cilium"
        )
        assert [finding.verdict for finding in run(east.name, west.name)] == ["passed", "passed"]
