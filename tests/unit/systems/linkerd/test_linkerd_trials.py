"""The configuration that the mesh trials apply to Linkerd."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.experiments.meshes.mesh import MeshService
from pytest_k8sha.systems.linkerd.service_meshes import COMPONENT, Linkerd
from tests.unit.addon_clusters import answer, pod

LINK = {
    "spec": {
        "targetClusterName": "b",
        "gatewayAddress": "192.0.2.1",
        "selector": {"matchLabels": {"export": "x"}},
    }
}
GATEWAY = {"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}


def service(name: str = "east", **objects: list[Any]) -> MeshService:
    cluster: Any = SimpleNamespace(
        name=name,
        resource=lambda _, kind: SimpleNamespace(list=lambda **_: objects.get(kind, [])),
        snapshot=SimpleNamespace(of_kind=lambda _, kind: objects.get(kind, [])),
    )
    return MeshService(cluster, "bank", "ledger")


def test_the_policies_admit_only_the_intended_callers() -> None:
    """The evaluator of policies judges them for a caller of another namespace that has no proxy."""
    mesh, target = Linkerd(), service()
    server = pod(
        "bank/ledger",
        "linkerd-proxy",
        annotations={"config.linkerd.io/default-inbound-policy": "deny"},
    )
    assert answer(server, *mesh.allow_all(target)) == "TCP 8080"
    assert answer(server, *mesh.require_mtls(target)) == "TCP 8080 with the proxy of Linkerd"
    assert answer(server, *mesh.allow_only(target, "web", "GET", "/allowed")) == "closed"


def test_failover_uses_the_link_to_the_remote_gateway() -> None:
    failover = Linkerd().fail_over(
        service(Link=[LINK], Deployment=[{}]), service("west", Service=[GATEWAY])
    )
    assert [backend["service"] for backend in failover.local[-1]["spec"]["backends"]] == [
        "ledger",
        "ledger-b",
    ]
    assert failover.remote[-1]["metadata"]["labels"] == {"export": "x"}


@pytest.mark.parametrize(
    ("remote", "reason"), [("west", "no Link of east"), ("b", "failover extension")]
)
def test_failover_says_what_is_missing(remote: str, reason: str) -> None:
    with pytest.raises(NotEvaluated, match=reason):
        Linkerd().fail_over(service(Link=[LINK]), service(remote))


def test_the_injector_is_required_and_is_not_stopped() -> None:
    with pytest.raises(NotEvaluated, match="no webhook"):
        Linkerd().enrollment(service().cluster)
    names = "destination", "identity", "proxy-injector"
    pods = [
        {"metadata": {"labels": {COMPONENT: name}}, "status": {"phase": "Running"}}
        for name in names
    ]
    stopped = Linkerd().control_plane(service(Pod=pods).cluster)
    assert [container for _, container in stopped] == ["destination", "policy", "identity"]
