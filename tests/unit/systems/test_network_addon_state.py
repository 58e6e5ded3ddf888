"""How the status, the mesh and the address ranges of Cilium and Calico are read."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.models.network.address_ranges import manifest_reader, memberships_of, ranges_of
from pytest_k8sha.systems.calico import checks as calico
from pytest_k8sha.systems.cilium import checks as cilium
from pytest_k8sha.systems.cilium import cluster_mesh, node_status, policy_rules
from pytest_k8sha.systems.cilium.cluster_mesh import AFFINITY, GLOBAL, SHARED, ClusterMeshMember
from pytest_k8sha.systems.cilium.flow_relays import connected_nodes
from pytest_k8sha.systems.cilium.network_components import holder_among

if TYPE_CHECKING:
    from collections.abc import Callable

NOW, OLD, NEW = datetime(2026, 1, 1, 1, tzinfo=UTC), "2026-01-01T00:00:00Z", "2026-01-01T00:59:30Z"


def obj(
    kind: str, name: str, created: str = OLD, labels: Object | None = None, **fields: Any
) -> Object:
    metadata = {
        "name": name,
        "namespace": "net",
        "creationTimestamp": created,
        "labels": labels or {},
    }
    return {"kind": kind, "metadata": metadata, **fields}


def listed(*objects: Object) -> Callable[[str, str], list[Object]]:
    return lambda _, kind: [each for each in objects if each["kind"] == kind]


def pod(name: str, created: str = OLD, *, ready: bool = True, agent: bool = False) -> Object:
    status = {"conditions": [{"type": "Ready", "status": str(ready)}]}
    labels = {"k8s-app": "cilium"} if agent else {}
    return obj(
        "Pod", name, created, labels, spec={"nodeName": "a", "hostNetwork": agent}, status=status
    )


def envoy(created: str = OLD, *, ready: bool = True) -> Object:
    result = pod("envoy", created, ready=ready, agent=True)
    result["metadata"]["labels"] = {"k8s-app": "cilium-envoy"}
    return result


def endpoint(name: str, state: str = "ready") -> Object:
    return obj("CiliumEndpoint", name, status={"state": state})


def layer_7(protocol: str = "http", external: str = "true", proxy: str = "true") -> list[Object]:
    rules = [{"toPorts": [{"rules": {protocol: [{}]}}]}]
    config = obj(
        "ConfigMap",
        "cilium-config",
        data={"external-envoy-proxy": external, "enable-l7-proxy": proxy},
    )
    return [config, obj("CiliumNetworkPolicy", "p", spec={"endpointSelector": {}, "egress": rules})]


@pytest.mark.parametrize(
    ("objects", "codes"),
    [
        ([pod("agent", agent=True), *layer_7()], ["no-envoy"]),
        ([pod("agent", agent=True), *layer_7(), envoy()], []),
        ([pod("agent", NEW, agent=True), *layer_7()], []),
        ([pod("agent", agent=True), *layer_7("dns")], []),
        ([pod("agent", agent=True), *layer_7(external="false")], []),
        ([pod("agent", agent=True), *layer_7(proxy="false")], []),
        ([pod("agent", agent=True), pod("web"), endpoint("web", "regenerating")], []),
        ([pod("agent", agent=True, ready=False)], ["agent-not-ready"]),
        ([pod("agent", agent=True), envoy(), envoy(NEW, ready=False)], []),
        ([pod("agent", agent=True), envoy(ready=False)], ["envoy-not-ready"]),
        ([pod("agent", NEW, agent=True, ready=False)], []),
        ([pod("agent", agent=True), pod("web"), endpoint("other")], ["unmanaged-pods"]),
        ([pod("agent", agent=True), pod("web", NEW), endpoint("other")], []),
        ([pod("agent", agent=True), pod("web")], []),
        (
            [pod("agent", agent=True), pod("web"), endpoint("web", "waiting-for-identity")],
            ["endpoints-not-ready"],
        ),
    ],
)
def test_the_problems_of_a_cilium_node(objects: list[Object], codes: list[str]) -> None:
    problems = dict(node_status.node_problems(Scope(listed(*objects)), NOW))
    assert {node: [problem.code for problem in found] for node, found in problems.items()} == {
        "a": codes
    }


def test_a_policy_that_the_operator_marked_as_invalid() -> None:
    status = {"conditions": [{"type": "Valid", "status": "False", "message": "too many ports"}]}
    policy = obj(
        "CiliumNetworkPolicy", "p", spec={"endpointSelector": {}, "ingress": [{}]}, status=status
    )
    (mistake,) = policy_rules.policy_mistakes(policy, Scope(listed()))
    assert (mistake.code, "too many ports" in mistake.seen) == ("reported-invalid", True)


@pytest.mark.parametrize(
    ("identity", "leader"),
    [
        ("node-1-x7k2", "p0"),
        ("node-10-x7k2", "p1"),
        ("node-10.internal-x7k2", "p1"),
        ("gone-x7k2", None),
        ("", None),
    ],
)
def test_the_leader_is_found_by_its_host_name(identity: str, leader: str | None) -> None:
    nodes = ["node-1", "node-10.internal"]
    pods = [
        obj("Pod", f"p{n}", spec={"nodeName": node, "hostNetwork": True})
        for n, node in enumerate(nodes)
    ]
    holder = holder_among(identity, pods)
    assert (holder and holder["metadata"]["name"]) == leader


def test_the_peers_of_the_relay() -> None:
    nodes = [
        {"name": "east/a", "state": "NODE_CONNECTED"},
        {"name": "b", "state": "NODE_UNAVAILABLE"},
    ]
    assert connected_nodes(ExecResult(0, json.dumps(nodes), "")) == {"a"}
    assert connected_nodes(ExecResult(0, "null", "")) == set()
    assert connected_nodes(ExecResult(1, "", "dial tcp: connect: connection refused")) == set()
    with pytest.raises(Inconclusive, match="server preface"):
        connected_nodes(ExecResult(1, "", "error reading server preface: EOF"))


def service(port: str = "http", **annotations: str) -> Object:
    keys = {"is_global": GLOBAL, "shared": SHARED, "affinity": AFFINITY}
    metadata = {
        "name": "orders",
        "namespace": "shop",
        "annotations": {keys[k]: v for k, v in annotations.items()},
    }
    return {"kind": "Service", "metadata": metadata, "spec": {"ports": [{"name": port}]}}


@pytest.mark.parametrize(
    ("affinity", "remote", "complete", "expected"),
    [
        ("local", service(is_global="true"), True, (Verdict.PASSED, "")),
        ("local", service(), True, (Verdict.FAILED, "not-shared")),
        ("local", service(), False, (Verdict.NOT_EVALUATED, "")),
        ("local", service(is_global="true", shared="false"), True, (Verdict.FAILED, "not-shared")),
        ("none", service(is_global="true", shared="false"), True, (Verdict.PASSED, "")),
        ("none", service("web", is_global="true"), True, (Verdict.FAILED, "ports-differ")),
    ],
)
def test_a_global_service(
    affinity: str, remote: Object, complete: bool, expected: tuple[Verdict, str]
) -> None:
    own = service(is_global="true", affinity=affinity)
    result = cluster_mesh.compare_service(own, {"west": [remote]}, complete=complete)
    assert (result.verdict, result.code) == expected


def test_the_identities_of_two_clusters() -> None:
    east = ClusterMeshMember("east", "1", "255", frozenset())
    others = [
        ("west", "2", "255"),
        ("west", "1", "255"),
        ("east", "2", "255"),
        ("west", "2", "511"),
    ]
    codes = [
        cluster_mesh.compare_identities(east, ClusterMeshMember(*other, frozenset()), "b").code
        for other in others
    ]
    assert codes == ["", "same-id", "same-name", "limits-differ"]


@pytest.mark.parametrize(
    ("default", "annotation", "is_local"),
    [(None, None, False), (None, "false", True), ("false", None, True), ("false", "True", False)],
)
def test_a_namespace_that_the_mesh_does_not_see(
    default: str | None, annotation: str | None, is_local: bool
) -> None:
    data = {"clustermesh-default-global-namespace": default} if default else {}
    namespace = obj("Namespace", "shop")
    namespace["metadata"]["annotations"] = (
        {cluster_mesh.GLOBAL_NAMESPACE: annotation} if annotation else {}
    )
    read = manifest_reader(listed(obj("ConfigMap", "cilium-config", data=data), namespace))
    assert ("shop" in cluster_mesh.local_namespaces(read)) is is_local


@pytest.mark.parametrize(
    ("status", "codes"), [({"readyReplicas": 1}, []), ({"replicas": 1}, ["api-server-down"])]
)
def test_the_api_server_of_the_mesh(status: Object, codes: list[str]) -> None:
    read = manifest_reader(listed(obj("Deployment", "clustermesh-apiserver", status=status)))
    assert [finding.code for finding in cluster_mesh.api_servers(read)] == codes


@pytest.mark.parametrize(
    ("peer_of_east", "verdict"), [("west", "passed"), ("north", "not evaluated")]
)
def test_each_direction_of_a_mesh_has_its_own_peers(
    monkeypatch: pytest.MonkeyPatch, peer_of_east: str, verdict: str
) -> None:
    """West connects to east in both cases, which does not let the Service of east fail over."""

    def member(name: str, number: str, peer: str) -> Any:
        aliases = {
            "template": {"spec": {"hostAliases": [{"hostnames": [f"{peer}.mesh.cilium.io"]}]}}
        }
        settings = obj(
            "ConfigMap", "cilium-config", data={"cluster-name": name, "cluster-id": number}
        )
        objects = listed(
            settings, obj("DaemonSet", "cilium", spec=aliases), service(is_global="true")
        )
        services = SimpleNamespace(list=lambda: objects("", "Service"))
        return SimpleNamespace(
            name=name, read=manifest_reader(objects), resource=lambda *_: services
        )

    monkeypatch.setattr(cilium, "cluster_reader", lambda cluster: cluster.read)
    fleet = Fleet(
        {"east": member("east", "1", peer_of_east), "west": member("west", "2", "east")}, {}, {}
    )
    cilium.check_mesh(
        cluster=fleet["east"], fleet=fleet, federation_plan=Plan(), judge=(judge := Judge())
    )
    assert [finding.verdict for finding in judge.findings] == ["passed", verdict]


def ranges(*objects: Object) -> list[tuple[str, str]]:
    return [(entry.purpose, entry.value) for entry in ranges_of(manifest_reader(listed(*objects)))]


def test_the_ranges_and_peers_of_cilium() -> None:
    data = {
        "cluster-pool-ipv4-cidr": "10.1.0.0/16 10.2.0.0/16",
        "cluster-name": "east",
        "cluster-id": "1",
    }
    pool = obj(
        "CiliumLoadBalancerIPPool",
        "lb",
        spec={"blocks": [{"start": "10.9.0.1", "stop": "10.9.0.9"}]},
    )
    aliases = {
        "template": {"spec": {"hostAliases": [{"hostnames": ["west.mesh.cilium.io", "registry"]}]}}
    }
    others = obj("CiliumNode", "a"), pool, obj("DaemonSet", "cilium", spec=aliases)
    settings, balancers = (
        obj("ConfigMap", "cilium-config", data=data),
        ("load-balancers", "10.9.0.1-10.9.0.9"),
    )
    assert ranges(settings, *others) == [
        ("pods", "10.1.0.0/16"),
        ("pods", "10.2.0.0/16"),
        balancers,
    ]
    assert ranges(settings | {"data": data | {"ipam": "kubernetes"}}, *others) == [balancers]
    (membership,) = memberships_of(manifest_reader(listed(settings, *others)))
    assert (membership.id, membership.peers) == ("east", {"west"})


def test_the_ranges_of_calico() -> None:
    specs = [{}, {"disabled": True}, {"allowedUses": ["LoadBalancer"]}]
    pools = [
        obj("IPPool", f"p{n}", spec={"cidr": f"10.{n}.0.0/16", **spec})
        for n, spec in enumerate(specs)
    ]
    assert ranges(*pools) == [("pods", "10.0.0.0/16"), ("load-balancers", "10.2.0.0/16")]
    assert (
        ranges(
            pools[0], obj("Installation", "default", spec={"cni": {"ipam": {"type": "HostLocal"}}})
        )
        == []
    )


def test_the_status_of_calico() -> None:
    def bgp(*states: str) -> Object:
        status = (
            {"bgp": {"peersV4": [{"peerIP": "10.0.0.1", "state": state} for state in states]}}
            if states
            else {}
        )
        return obj("CalicoNodeStatus", "a", spec={"classes": ["BGP"]}, status=status)

    def operator(**conditions: str) -> Object:
        return obj(
            "TigeraStatus",
            "a",
            status={"conditions": [{"type": k, "status": v} for k, v in conditions.items()]},
        )

    results = [
        *map(calico.bgp_status, [bgp("Established"), bgp("Established", "Active"), bgp()]),
        *map(
            calico.operator_status,
            [operator(Available="True"), operator(Available="False"), operator()],
        ),
        *map(calico.agent_status, [pod("agent"), pod("agent", ready=False)]),
    ]
    assert [result.verdict for result in results] == [
        *["passed", "failed", "inconclusive"] * 2,
        "passed",
        "failed",
    ]
