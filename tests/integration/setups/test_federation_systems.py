"""The good set-ups and the mutants of the federation engines on their real CRDs, which reject unknown fields."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.failover.federation_sample import outage
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.catalogue.system_checks import checks_by_id
from pytest_k8sha.core.errors import ApiError, NotEvaluated, TransportError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.engines import ClusterOverride, known
from pytest_k8sha.experiments.federation.hub import HubEngine, Placement
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.experiments.federation.propagation import Order
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems import argo_cd, flux, karmada, kubefed, ocm
from tests import detection
from tests.integration.helpers.statuses import kept
from tests.third_party import data

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.registry import System
    from tests.integration.setups.helpers.lab import Lab

CRDS = {
    karmada.SYSTEM: (
        "karmada",
        "PropagationPolicy",
        "OverridePolicy",
        "ClusterTaintPolicy",
        "ResourceBinding",
    ),
    kubefed.SYSTEM: (
        "kubefed",
        "KubeFedCluster",
        "FederatedNamespace",
        "FederatedDeployment",
        "ReplicaSchedulingPreference",
    ),
    ocm.SYSTEM: ("ocm", "ManagedCluster", "ManagedClusterSetBinding", "Placement", "ManifestWork"),
    argo_cd.SYSTEM: ("argo-cd", "ApplicationSet", "Application"),
    flux.SYSTEM: ("flux", "Kustomization"),
}
GOOD = Mutant(title="the good set-up", checks=["AVL-ALL-000"], name="good")


@pytest.fixture(scope="module")
def hub(lab: Lab) -> Cluster:
    """Karmada's Cluster has no CRD, since an aggregated API server serves it. The fixtures have a stand-in."""
    for arguments in CRDS.values():
        lab.install_crds(*arguments)
    stand_ins = manifests.load([karmada.SYSTEM.fixtures / "crd.yaml"])
    lab.cluster.await_kinds(
        lab.cluster.apply([crd for crd in stand_ins if crd["spec"]["names"]["kind"] == "Cluster"])
    )
    return lab.cluster


def run(hub: Cluster, system: System, mutant: Mutant) -> dict[str, Judge]:
    results = {}
    with kept(hub, mutant, system.fixtures / "good.yaml"):
        for check_id, (owner, function) in checks_by_id().items():
            if owner is system:
                judge = Judge()
                function(cluster=hub, judge=judge)
                results[check_id] = judge
    return results


@pytest.mark.parametrize("system", CRDS, ids=lambda system: system.name)
def test_the_good_set_up_passes(hub: Cluster, system: System) -> None:
    results = {check: judge.conclude() for check, judge in run(hub, system, GOOD).items()}
    assert {verdict for verdict, _ in results.values()} == {Verdict.PASSED}, results


@pytest.mark.parametrize(
    ("system", "mutant"),
    [
        pytest.param(system, mutant, id=mutant.name)
        for system in CRDS
        for mutant in mutants.of_system(system).values()
        if mutant.patch and mutant.suite != "trials"  # those need the real program
    ],
)
def test_the_mutant_fails(hub: Cluster, system: System, mutant: Mutant) -> None:
    detection.assert_detected(mutant, run(hub, system, mutant))


@pytest.mark.parametrize("name", ["kubefed", "ocm", "argo-cd", "flux"])
def test_the_real_crds_accept_the_objects_of_a_trial(hub: Cluster, lab: Lab, name: str) -> None:
    """Needs none of the programs. One cluster plays the hub and both members."""
    lab.install_crds("kubefed", "FederatedConfigMap")
    engine = known()[name](dict.fromkeys(("east", "west"), hub))
    assert isinstance(engine, HubEngine)
    engine.plan, engine.namespace = (
        Plan.model_validate({"source": {"repository": "shop", "path": "trial"}}),
        "default",
    )
    objects = Order("default", "revision", {}).objects
    objects[1]["spec"]["replicas"] = 6
    overrides = [ClusterOverride("west", Key.of(objects[0]), ("data", "cluster"), "west")]
    placement = Placement(
        ["east", "west"],
        overrides,
        None if "weights" in engine.unsupported else {"east": 2, "west": 1},
    )
    rendered = engine.render(objects, placement)
    for manifest in rendered:
        manifest["metadata"]["namespace"] = "default"
    created = [hub.resource(m["apiVersion"], m["kind"]).create(m, dry_run=True) for m in rendered]
    assert len(created) == {"kubefed": 3, "argo-cd": 1}.get(name, 2)


def test_the_commands_of_a_plan_take_a_cluster_down_and_up(hub: Cluster) -> None:
    pid = hub.faults.instance("kube-apiserver").partition(" ")[0]
    commands = {
        "lose": ["sh", "-c", f"kill -STOP {pid}"],
        "restore": ["sh", "-c", f"kill -CONT {pid}"],
    }
    with (
        outage(hub, Plan.model_validate({"outages": {hub.name: commands}})).running(),
        pytest.raises(TransportError),
    ):
        hub.client.request("GET", "/version", timeout=1.0)
    assert hub.client.get("/version")["major"] == "1"


@pytest.mark.parametrize(
    "name",
    ["advanced-placement", "federated-deployment", "failover-strategy", "use-case-multi-region"],
)
def test_the_linter_names_each_object_of_the_handbook_that_the_server_rejects(
    hub: Cluster, lab: Lab, name: str
) -> None:
    lab.install_crds("kubefed", "FederatedConfigMap", "FederatedSecret", "FederatedService")
    for obj in filter(None, yaml.safe_load_all(data(f"../handbook/{name}.yaml").read_text())):
        obj["metadata"]["namespace"] = "default"
        findings = lint(files.Texts([files.Text(name, json.dumps(obj))])).findings
        try:
            is_rejected = not hub.resource(obj["apiVersion"], obj["kind"]).create(obj, dry_run=True)
        except ApiError, NotEvaluated:
            is_rejected = True
        assert is_rejected == any(
            finding.rule.id in {"LNT-003", "LNT-004"} for finding in findings
        ), obj["metadata"]
