"""A real Cilium mesh of two kind clusters: its global Services, and policies for other clusters and for names."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.experiments.meshes.callers import Caller
from pytest_k8sha.experiments.meshes.testbed import Testbed
from pytest_k8sha.models.network import tenant_connections
from pytest_k8sha.results import load
from pytest_k8sha.systems.cilium import checks, policy_rules
from pytest_k8sha.systems.cilium.cluster_mesh import AFFINITY, GLOBAL, GLOBAL_NAMESPACE, SHARED
from pytest_k8sha.systems.cilium.policy_evaluation import CLUSTER
from tests import detection
from tests.integration.helpers.commands import Home
from tests.kind import kind_clusters, trial_services
from tests.kind.add_ons import cilium_mesh_rig, policy_packets
from tests.kind.add_ons.cilium_mesh_rig import Mesh
from tests.kind.kind_clusters import Images
from tests.kind.trial_services import await_server

GOOD = {GLOBAL: "true", AFFINITY: "local"}
DNS = "toEntities: [cluster], toPorts: [{ports: [{port: '53'}]"
DNS_RULE = f"{{{DNS}, rules: {{dns: [{{matchPattern: '*'}}]}}}}]}}"
ANY_NAME = "{toFQDNs: [{matchPattern: '*.*.svc.cluster.local'}]}"
TIMED_OUT = 28
"""The exit code of curl."""
Pair = tuple[Testbed, Testbed]


@pytest.fixture(scope="module")
def mesh(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Mesh]:
    with cilium_mesh_rig.running(engine, images, tmp_path_factory.mktemp("mesh")) as result:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("K8SHA_PROBE_IMAGE", result.image)
            yield result


@pytest.fixture(scope="module")
def clusters(
    mesh: Mesh, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Fleet]:
    with kind_clusters.fleet(tmp_path_factory.mktemp("run"), *mesh.orders(images)) as fleet:
        yield fleet


@pytest.fixture(scope="module")
def pair(clusters: Fleet) -> Iterator[Pair]:
    """A Service in both clusters that has a pod only in west. Each cluster has a caller."""
    namespace = nonce("shop")
    east, west = (trial_services.testbed(clusters[name], namespace) for name in ("east", "west"))
    with east.running([]), west.running(["west"]):
        yield east, west


def annotate(bed: Testbed, annotations: dict[str, str], port: str = "http") -> None:
    service = bed.service.manifest()
    service["metadata"]["annotations"], service["spec"]["ports"][0]["name"] = annotations, port
    bed.configure([service])


@pytest.fixture
def caller(pair: Pair) -> Caller:
    """A pod in east, whose requests to the global Service reach west before the test."""
    for bed in pair:
        annotate(bed, GOOD)
    await_server(pair[0].caller(), "server-west")
    return pair[0].caller()


def mesh_findings(clusters: Fleet) -> Judge:
    checks.check_mesh(
        cluster=clusters["east"], fleet=clusters, federation_plan=Plan(), judge=(judge := Judge())
    )
    return judge


def test_the_good_mesh(
    mesh: Mesh, images: Images, pair: Pair, caller: Caller, tmp_path: Path
) -> None:
    """As a user runs it."""
    home, names = Home(tmp_path), ["FLT-CIL", "FLT-RNG", "AVL-CIL"]
    completed = home.run(
        "run", *names, *(f"--cluster={order}" for order in mesh.orders(images)), "--out=out"
    )
    results = load(list((home.work / "out").rglob("record.jsonl"))).results
    assert [result.verdict for result in results] == ["passed"] * 10, (
        completed.stdout + completed.stderr
    )
    objects = mesh.kubectl(
        "east", "get", "services,configmaps,deployments,daemonsets", "-A", "-o", "yaml"
    )
    (home.work / "objects.yaml").write_text(objects)
    assert "LNT-053" not in home.run("lint", "objects.yaml", "--json").stdout


@pytest.mark.parametrize(
    ("annotations", "port", "code"),
    [
        ({}, "http", "not-shared"),
        (GOOD | {SHARED: "false"}, "http", "not-shared"),
        (GOOD, "web", "ports-differ"),
    ],
    ids=["not global", "not shared", "another port name"],
)
def test_a_service_that_west_does_not_share(
    clusters: Fleet, pair: Pair, caller: Caller, annotations: dict[str, str], port: str, code: str
) -> None:
    annotate(pair[1], annotations, port)
    await_server(caller, "")
    assert detection.codes(mesh_findings(clusters)) == [code]


def test_an_affinity_without_global(clusters: Fleet, pair: Pair, caller: Caller) -> None:
    annotate(pair[0], {AFFINITY: "remote"})
    await_server(caller, "")
    checks.check_global_services(clusters["east"], judge := Judge())
    assert detection.codes(judge) == ["not-global"]


@contextmanager
def local_namespace(bed: Testbed) -> Iterator[None]:
    def set_global(value: str) -> None:
        patch = {"metadata": {"annotations": {GLOBAL_NAMESPACE: value}}}
        bed.service.cluster.resource("v1", "Namespace").patch(bed.service.namespace, patch)

    set_global("false")
    try:
        yield
    finally:
        set_global("true")


def test_a_namespace_that_is_not_global(clusters: Fleet, pair: Pair, caller: Caller) -> None:
    with local_namespace(pair[1]):
        await_server(caller, "")
        assert detection.codes(mesh_findings(clusters)) == ["not-shared"]
    await_server(caller, "server-west")
    assert mesh_findings(clusters).conclude()[0] is Verdict.PASSED


def policy_of(bed: Testbed, app: str, text: str, name: str = "case") -> Object:
    spec = {"endpointSelector": {"matchLabels": {"app": app}}, **yaml_io.load(f"{{{text}}}")}
    return bed.service.object("cilium.io/v2", "CiliumNetworkPolicy", spec, name)


@contextmanager
def applied(bed: Testbed, *policies: Object) -> Iterator[None]:
    with policy_packets.Testbed(bed.service.cluster, [], {}).applied(policies):
        yield


def evaluated(bed: Testbed) -> tuple[bool | None, str]:
    """Returns whether the evaluator lets the caller of a cluster reach its server, and what it says it assumes."""
    cluster, namespace = bed.service.cluster, bed.service.namespace
    expects = SimpleNamespace(labels={}, visitors=[])
    tenants: Any = [
        SimpleNamespace(name=namespace, namespaces=[namespace], expects=expects, people=list)
    ]
    cluster.snapshot.forget()
    connections = tenant_connections.read(cluster, tenants)
    workloads = {workload.pod.name: workload for workload in connections.tenants[0].workloads}
    allowed = connections.reachability.allows(
        workloads["caller"], workloads["server-west"], "TCP", bed.service.port
    )
    return allowed, " ".join(connections.assumptions.values())


def policy_codes(bed: Testbed) -> list[str]:
    checks.check_policies(bed.service.cluster, judge := Judge())
    return detection.codes(judge)


def assert_clients(pair: Pair, peers: str, clusters: set[str]) -> None:
    """The evaluator decides for the caller in west, and says that it leaves out the caller in east."""
    with applied(pair[1], policy_of(pair[1], "server", f"ingress: [{{{peers}}}]")):
        # A denial shows the effect.
        for bed in sorted(pair, key=lambda bed: bed.service.cluster.name in clusters):
            await_server(
                bed.caller(), "server-west" if bed.service.cluster.name in clusters else ""
            )
        allowed, assumption = evaluated(pair[1])
    assert allowed is ("west" in clusters)
    assert "other clusters" in assumption


@pytest.mark.parametrize(
    ("peers", "admitted"),
    [
        ("fromEndpoints: [{matchLabels: {app: caller}}]", {"west"}),
        (f"fromEndpoints: [{{matchLabels: {{{CLUSTER}: east}}}}]", {"east"}),
        (
            f"fromEndpoints: [{{matchExpressions: [{{key: {CLUSTER}, operator: NotIn, values: [west]}}]}}]",
            {"east"},
        ),
        (
            f"fromEndpoints: [{{matchExpressions: [{{key: {CLUSTER}, operator: Exists}}]}}]",
            {"east", "west"},
        ),
        ("fromEntities: [cluster]", {"west"}),
        ("fromEntities: [cluster-mesh]", {"east", "west"}),
    ],
)
def test_clients_in_another_cluster(
    pair: Pair, caller: Caller, peers: str, admitted: set[str]
) -> None:
    assert_clients(pair, peers, admitted)


def test_a_name_does_not_open_a_pod(pair: Pair, caller: Caller) -> None:
    _, west = pair
    headless = west.service.manifest("west")
    headless["spec"]["clusterIP"] = "None"
    west.configure([west.service.manifest(), headless])
    by_name = west.caller(host=f"server-west.{west.service.namespace}.svc.cluster.local.")
    await_server(by_name, "server-west")
    with applied(west, policy_of(west, "caller", f"egress: [{DNS_RULE}, {ANY_NAME}]")):
        await_server(by_name, "")
        assert by_name.send()[0].exit_code == TIMED_OUT
        assert evaluated(west)[0] is False
    with applied(west, policy_of(west, "caller", f"egress: [{DNS_RULE}, {{toEndpoints: [{{}}]}}]")):
        await_server(by_name, "server-west")
        assert evaluated(west)[0] is True


def test_a_name_needs_a_dns_rule_for_the_same_pod(
    engine: Engine, images: Images, pair: Pair
) -> None:
    """The server is a container beside the nodes, and the cluster's name server has its name."""
    _, west = pair
    service = west.service.object("v1", "Service", {"clusterIP": "None"}, "beside")
    by_name = replace(
        west.caller(), origin=f"http://beside.{west.service.namespace}.svc.cluster.local."
    )

    def await_result(exit_code: int) -> None:
        eventually(
            lambda: by_name.send()[0],
            timeout=60,
            interval=1,
            accept=lambda r: r.exit_code == exit_code,
        )

    with kind_clusters.metadata_service(engine, images) as address:
        endpoints = {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": service["metadata"] | {"labels": {"kubernetes.io/service-name": "beside"}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [address]}],
            "ports": [{"port": 80}],
        }
        west.configure([service, endpoints])
        await_result(0)
        with applied(west, policy_of(west, "caller", f"egress: [{{{DNS}}}]}}, {ANY_NAME}]")):
            await_result(TIMED_OUT)
            assert policy_codes(west) == ["no-dns-rule"]
            with applied(west, policy_of(west, "server", f"egress: [{DNS_RULE}]", "dns")):
                assert [by_name.send()[0].exit_code for _ in range(2)] == [TIMED_OUT] * 2
                assert policy_codes(west) == ["no-dns-rule"]
            with applied(west, policy_of(west, "caller", f"egress: [{DNS_RULE}]", "dns")):
                await_result(0)
                assert policy_codes(west) == []


def test_an_http_rule_without_envoy_leaves_the_pod_open_and_is_reported(
    pair: Pair, caller: Caller
) -> None:
    _, west = pair

    def node_codes() -> list[str]:
        checks.check_nodes(west.service.cluster, judge := Judge())
        return detection.codes(judge)

    only_posts = "ingress: [{toPorts: [{ports: [{port: '81', protocol: TCP}], rules: {http: [{method: POST}]}}]}]"
    await_server(west.caller(), "server-west")
    assert "no-envoy" not in node_codes()
    with applied(west, policy_of(west, "server", only_posts)):
        eventually(lambda: "no-envoy" in node_codes(), timeout=150, interval=2)
        assert evaluated(west)[0] is False
        assert {reply.server for _ in range(10) for reply in west.caller().send()} == {
            "server-west"
        }


@pytest.mark.parametrize(
    "entry",
    [
        "ports: [{port: '53'}], rules: {dns: [{matchName: a.example}]}",
        "rules: {dns: [{matchName: a.example}]}",
        "ports: [{port: '53', endPort: 54}], rules: {dns: [{matchName: a.example}]}",
        "ports: [{port: '0', protocol: TCP}], rules: {http: [{method: GET}]}",
        "ports: [{port: '80'}], rules: {http: [{method: GET}]}",
        "ports: [{port: '53', protocol: TCP}], rules: {dns: [{matchName: a.example}], http: [{method: GET}]}",
    ],
)
def test_the_linter_rejects_the_layer_7_rules_that_cilium_rejects(pair: Pair, entry: str) -> None:
    _, west = pair
    policy = policy_of(west, "none", f"egress: [{{toPorts: [{{{entry}}}]}}]")
    resource = west.service.cluster.resource("cilium.io/v2", "CiliumNetworkPolicy")
    try:
        with applied(west, policy):
            valid = eventually(
                lambda: condition(resource.get("case", west.service.namespace), "Valid"), timeout=60
            )
    except ApiError as error:
        valid = {"status": "False" if error.status == 422 else error.status}
    assert valid["status"] == str(not [*policy_rules.rejections(policy)])
