"""The fixtures of Consul, Submariner, MetalLB and external-dns, and the objects of the mesh trials, on the real CRDs;
and the configuration of HAProxy and Keepalived in ConfigMaps."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.errors import NotEvaluated, SystemAbsent
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.meshes.mesh import MeshService
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems import consul, external_dns, haproxy, keepalived, metallb, submariner
from pytest_k8sha.systems.consul.service_meshes import Consul
from pytest_k8sha.systems.haproxy import checks as haproxy_checks
from pytest_k8sha.systems.keepalived import checks as keepalived_checks
from pytest_k8sha.systems.submariner import checks as submariner_checks
from pytest_k8sha.systems.submariner.service_meshes import Submariner
from tests.integration.helpers.statuses import kept

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.api.cluster import Cluster
    from tests.integration.setups.helpers.lab import Lab

import json

from pytest_k8sha.core.settings import bundled


def accepted_kinds(cluster: Cluster, objects: Iterable[dict[str, Any]]) -> set[str]:
    """Sends each object of a served kind as a dry run with strict field validation, which raises for a bad field."""
    served, kinds = (
        {(kind.api_version, kind.kind): kind for kind in cluster.client.discovery.kinds},
        set(),
    )
    for obj in objects:
        if (kind := served.get((obj["apiVersion"], obj["kind"]))) and "." in kind.group:
            body = {**obj, "metadata": {**obj["metadata"], "name": "trial", "namespace": "default"}}
            query = {"dryRun": "All", "fieldValidation": "Strict"}
            cluster.client.request("POST", kind.path("default"), body=body, query=query)
            kinds.add(obj["kind"])
    return kinds


@pytest.mark.parametrize(
    ("package", "crds", "kinds"),
    [
        (consul, "consul", {"ServiceIntentions", "ServiceResolver", "ExportedServices"}),
        (submariner, "submariner", {"Gateway", "Cluster", "Endpoint"}),
        (metallb, "metallb", {"IPAddressPool", "L2Advertisement", "BGPAdvertisement"}),
        (external_dns, "external-dns", {"DNSEndpoint"}),
    ],
    ids=["consul", "submariner", "metallb", "external-dns"],
)
def test_the_real_crds_accept_the_fixtures(
    lab: Lab, package: Any, crds: str, kinds: set[str]
) -> None:
    lab.install_crds(crds)
    good = manifests.load([package.SYSTEM.fixtures / "good.yaml"])
    changed = [
        obj for mutant in mutants.of_system(package.SYSTEM).values() for obj in mutant.changed(good)
    ]
    assert (
        accepted_kinds(lab.cluster, [*good, *(obj for obj in changed if obj not in good)]) >= kinds
    )


def test_submariner_on_its_real_crds(lab: Lab) -> None:
    """The status of a Gateway is no subresource there. The cluster stands in for both ends of the failover."""
    lab.install_crds("submariner")
    cluster, objects = lab.cluster, manifests.load([submariner.SYSTEM.fixtures / "good.yaml"])
    cluster.await_kinds(
        cluster.apply(manifests.load([bundled("fixtures", "crds", "multicluster.yaml")]))
    )
    cluster.apply([obj for obj in objects if not obj["apiVersion"].endswith("alpha1")])
    cluster.snapshot.forget()
    for check in (submariner_checks.check_gateways, submariner_checks.check_connections):
        check(cluster, judge := Judge())
        assert judge.conclude()[0] is Verdict.PASSED
    service = MeshService(cluster, "default")
    with pytest.raises(NotEvaluated, match="have not joined the same broker"):
        Submariner().fail_over(service, service)


def test_the_objects_of_the_consul_trials_are_valid(lab: Lab) -> None:
    lab.install_crds("consul")
    lab.apply(
        f"{{apiVersion: {consul.API_VERSION}, kind: Mesh, metadata: {{name: mesh, namespace: default}},"
        " spec: {allowEnablingPermissiveMutualTLS: true}}"
    )
    lab.cluster.snapshot.forget()
    mesh, service = Consul(), MeshService(lab.cluster, "default", "server-x1")
    with pytest.raises(NotEvaluated, match="may be in use"):
        mesh.allow_all(MeshService(lab.cluster, "default"))
    with pytest.raises(NotEvaluated, match="one PeeringAcceptor"):
        mesh.fail_over(service, service)
    phases = [
        mesh.allow_all(service),
        mesh.require_mtls(service),
        mesh.allow_only(service, "caller", "GET", "/allowed"),
    ]
    for objects in (*phases, mesh.split(service, {"a": 100, "b": 0})):
        assert accepted_kinds(lab.cluster, objects) >= {"ServiceDefaults", "ServiceIntentions"}
        text = files.Text("trial.yaml", "\n---\n".join(map(json.dumps, objects)))
        assert lint(files.Texts([text])).findings == []


@pytest.mark.parametrize(
    ("package", "checks"), [(haproxy, haproxy_checks), (keepalived, keepalived_checks)]
)
def test_a_configuration_in_a_config_map(lab: Lab, package: Any, checks: Any) -> None:
    folder, verdicts = package.SYSTEM.fixtures, []
    (mutant,) = mutants.load([folder / "mutants" / "configuration"]).values()
    for setup in (mutant.model_copy(update={"patch": []}), mutant):
        with kept(lab.cluster, setup, folder / "good.yaml"):
            lab.cluster.snapshot.forget()
            checks.check_configuration(lab.cluster, [], judge := Judge())
            verdicts.append(judge.conclude()[0])
            with pytest.raises(SystemAbsent):
                checks.check_configuration(lab.cluster, ["default"], Judge())
    assert verdicts == [Verdict.PASSED, Verdict.FAILED]
