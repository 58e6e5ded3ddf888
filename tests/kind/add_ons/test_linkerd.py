"""A real Linkerd on one kind node: the evaluation of its policies, its checks, and the mesh trials.

`tests.kind.add_ons.linkerd_rig` names the programs and charts that these tests need.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.meshes.callers import PATH
from pytest_k8sha.experiments.meshes.mesh import MeshService
from pytest_k8sha.experiments.meshes.testbed import OUTSIDER, Testbed, settle
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems.linkerd import SYSTEM, checks, links
from pytest_k8sha.systems.linkerd.service_meshes import Linkerd
from tests import detection
from tests.kind import kind_clusters
from tests.kind.add_ons import linkerd_policies, linkerd_rig, service_meshes
from tests.kind.add_ons.linkerd_policies import (
    BANK,
    HEALTH,
    MARKER,
    PORTS,
    SHOP,
    UNDECLARED,
    Tenants,
    account,
    authorization,
    mesh_tls,
    network,
    policy,
    server,
    server_authorization,
)
from tests.kind.add_ons.linkerd_rig import ROOT, TIMEOUT
from tests.kind.add_ons.service_meshes import TRIALS
from tests.kind.kind_clusters import Images
from tests.matrix import Matrix

MUTANTS = mutants.of_system(SYSTEM)
LIMIT = 20


@pytest.fixture(scope="module")
def order(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[str]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(
            "K8SHA_PROBE_IMAGE", linkerd_rig.image(engine, tmp_path_factory.mktemp("image"))
        )
        yield images.order("east", nodes=1)


@pytest.fixture(scope="module")
def cluster(order: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    kept = os.environ.get(kind_clusters.KEPT)
    with (
        nullcontext(kind_clusters.opened(Path(kept)))
        if kept
        else kind_clusters.fleet(tmp_path_factory.mktemp("linkerd"), order)
    ) as fleet:
        linkerd_rig.install(fleet["east"])
        yield fleet["east"]


def judged(cluster: Cluster, check: str) -> Judge:
    cluster.snapshot.forget()
    judge = Judge()
    if check == "TEN-LKD-001":
        checks.check_policies(cluster=cluster, judge=judge)
    elif check == "AVL-LKD-001":
        checks.check_traffic(cluster=cluster, judge=judge, namespaces=[])
    else:
        checks.check_links(cluster=cluster, judge=judge)
    return judge


def linted(objects: list[Object], rules: str = "LNT-04") -> set[str]:
    result = lint(
        files.Texts([files.Text("objects.yaml", yaml.safe_dump_all(objects), explicit=True)])
    )
    return {finding.code for finding in result.findings if finding.rule.id.startswith(rules)}


class TestPolicies:
    @pytest.fixture(scope="class")
    @classmethod
    def tenants(cls, cluster: Cluster) -> Iterator[Tenants]:
        with linkerd_policies.running(cluster) as running:
            yield running

    def test_the_evaluation_agrees_with_the_proxies_on_chosen_policies(
        self, tenants: Tenants
    ) -> None:
        service_meshes.assert_agreement(linkerd_policies.chosen_cases(tenants))

    def test_the_evaluation_agrees_with_the_proxies_on_generated_policies(
        self, tenants: Tenants
    ) -> None:
        service_meshes.assert_agreement(linkerd_policies.generated_cases(tenants, range(12)))

    def test_the_path_of_a_probe_is_open_to_all_clients_and_the_result_says_so(
        self, tenants: Tenants
    ) -> None:
        with tenants.configured([server(PORTS[0])]):
            replies = [
                tenants.send("shop/outsider", [("bank/ledger", PORTS[0])], "GET", p)[0]
                for p in (HEALTH, "/")
            ]
            notes = service_meshes.evaluated(tenants.cluster, [BANK]).not_evaluated()
        assert [reply.status for reply in replies] == [200, 403]
        assert "traffic that bypasses Linkerd" in notes

    def test_a_server_does_not_stop_the_first_request_to_a_port_that_is_not_declared(
        self, tenants: Tenants
    ) -> None:
        """The proxy applies its default policy until it has looked the port up."""
        ends = [("bank/changing", UNDECLARED)]
        with tenants.configured(
            [server(UNDECLARED, podSelector={"matchLabels": {"app": "changing"}})]
        ):
            assert tenants.send("shop/outsider", ends)[0].status == 200
            eventually(
                lambda: tenants.send("shop/outsider", ends)[0].is_denied,
                what="the Server applies",
                timeout=60,
            )
            assert (f"Server {BANK}/port-{UNDECLARED}", "undeclared-port") in detection.failures(
                judged(tenants.cluster, "TEN-LKD-001")
            )
            assert is_open(tenants, "shop/outsider", *ends[0])

    def test_the_port_of_the_proxy_leads_past_the_ports_of_a_network_policy(
        self, tenants: Tenants
    ) -> None:
        spec = {
            "podSelector": {"matchLabels": {"app": "changing"}},
            "ingress": [{"ports": [{"port": 4143}, {"port": MARKER}]}],
        }
        clients, end = ("shop/outsider", "shop/web"), ("bank/changing", PORTS[2])
        with tenants.configured(
            [policy("NetworkPolicy", "proxy", spec, group="networking.k8s.io")]
        ):
            eventually(
                lambda: not tenants.send(clients[0], [end])[0].status,
                what="the policy applies",
                timeout=120,
            )
            assert tenants.send(clients[1], [end])[0].status == 200
            assert [is_open(tenants, client, *end) for client in clients] == [False, True]


def is_open(tenants: Tenants, client: str, target: str, port: int) -> bool | None:
    connections = service_meshes.evaluated(tenants.cluster, [BANK, SHOP])
    workloads = {
        str(workload): workload for tenant in connections.tenants for workload in tenant.workloads
    }
    return connections.reachability.allows(workloads[client], workloads[target], "TCP", port)


def await_verdict(cluster: Cluster, check: str, verdict: str) -> Judge:
    return eventually(
        lambda: judged(cluster, check),
        accept=lambda judge: judge.conclude()[0] == verdict,
        what=f"{check} has {verdict}",
        describe=lambda judge: judge.conclude()[1],
        timeout=TIMEOUT,
        interval=2,
    )


def assert_replies(
    testbed: Testbed, statuses: set[int], caller: str = "caller", host: str = ""
) -> None:
    send = testbed.caller(caller, host).send
    assert (
        settle(lambda: {reply.status for reply in send(20)}, statuses.__eq__, testbed.limit)
        == statuses
    )


class TestReadOnlyChecks:
    """Each mutant is that of the same name in the fixtures, and real requests show its effect."""

    @pytest.fixture(scope="class")
    @classmethod
    def testbed(cls, cluster: Cluster) -> Iterator[Testbed]:
        testbed = Testbed(Linkerd(), MeshService(cluster, "meshed", "orders"), 90)
        with testbed.running(["a"], ["caller", OUTSIDER]):
            yield testbed

    def test_healthy_objects_pass(self, cluster: Cluster, testbed: Testbed) -> None:
        mesh, service = testbed.mesh, testbed.service
        testbed.configure(
            objects := [
                *mesh.split(service, {"a": 1}),
                *mesh.allow_only(service, "caller", "GET", PATH),
            ]
        )
        assert_replies(testbed, {403}, OUTSIDER)
        assert_replies(testbed, {200})
        for check in ("TEN-LKD-001", "AVL-LKD-001"):
            assert {
                finding.verdict for finding in await_verdict(cluster, check, "passed").findings
            } == {"passed"}
        assert linted([*objects, *cluster.resource("apps/v1", "Deployment").list(ROOT)]) == set()

    def test_a_missing_backend_fails(self, cluster: Cluster, testbed: Testbed) -> None:
        *objects, route = testbed.mesh.split(testbed.service, {"a": 1, "east": 1})
        route["metadata"]["name"] = "orders"
        testbed.configure([*(obj for obj in objects if name_of(obj) != "orders-east"), route])
        assert_replies(testbed, {200, 500})
        assert_detected(cluster, "linkerd-missing-backend")

    def test_a_backend_without_a_port_is_accepted_and_fails(
        self, cluster: Cluster, testbed: Testbed
    ) -> None:
        objects = testbed.mesh.split(testbed.service, {"a": 1})
        del objects[-1]["spec"]["rules"][0]["backendRefs"][0]["port"]
        testbed.configure(objects)
        assert_replies(testbed, {500})
        assert detection.codes(judged(cluster, "AVL-LKD-001")) == ["no-port"]
        assert (linted(objects, "LNT-040"), linted(objects, "LNT-043")) == (set(), {"no-port"})

    def test_a_pod_that_starts_while_the_injector_is_down_fails(
        self, cluster: Cluster, testbed: Testbed
    ) -> None:
        """By default, the API server then creates the pod without a proxy, although it has the annotation."""
        service, pods = testbed.service, cluster.resource("v1", "Pod")
        testbed.configure(testbed.mesh.require_mtls(service))
        assert_replies(testbed, {403}, OUTSIDER)
        with scaled_down(cluster, "linkerd-proxy-injector", ROOT):
            eventually(
                lambda: not linkerd_rig.injected(cluster),
                what="the injector is down",
                timeout=TIMEOUT,
            )
            pods.delete("orders-a", service.namespace, grace=0)
            with pytest.raises(Inconclusive):
                testbed.start(["a"])
        linkerd_rig.await_control_plane(cluster)
        assert_replies(testbed, {200}, OUTSIDER)
        assert_detected(cluster, "linkerd-pod-without-proxy")
        pods.delete("orders-a", service.namespace, grace=0)
        testbed.start(["a"])
        assert_replies(testbed, {403}, OUTSIDER)
        await_verdict(cluster, "TEN-LKD-001", "passed")

    def test_a_link_passes_until_its_gateway_is_down(
        self, cluster: Cluster, testbed: Testbed
    ) -> None:
        service, mirror = testbed.service, "orders-west.meshed.svc"
        exported = merge(service.manifest(), {"metadata": {"labels": {links.EXPORTED: "true"}}})
        testbed.configure([*testbed.mesh.allow_all(service), exported])
        with linkerd_rig.linked(cluster):
            await_verdict(cluster, "FLT-LKD-001", "passed")
            assert_replies(testbed, {200}, host=mirror)
            for check in ("FLT-LKD-001", "TEN-LKD-001"):
                verdict, reason = judged(cluster, check).conclude()
                assert verdict == "passed", reason
            with scaled_down(cluster, "linkerd-gateway", linkerd_rig.MULTICLUSTER):
                await_verdict(cluster, "FLT-LKD-001", "failed")
                assert not testbed.caller(host=mirror).send()[0].server
                assert_detected(cluster, "linkerd-gateway-down")


def assert_detected(cluster: Cluster, name: str) -> None:
    mutant = MUTANTS[f"linkerd/{name}"]
    detection.assert_detected(mutant, {check: judged(cluster, check) for check in mutant.checks})


@contextmanager
def scaled_down(cluster: Cluster, name: str, namespace: str) -> Iterator[None]:
    deployments = cluster.resource("apps/v1", "Deployment")
    deployments.patch(name, {"spec": {"replicas": 0}}, namespace)
    try:
        yield
    finally:
        deployments.patch(name, {"spec": {"replicas": 1}}, namespace)


def test_the_linter_agrees_with_admission(cluster: Cluster) -> None:
    target, web = server(80), account("web")
    objects = [
        *(server(80, accessPolicy=value) for value in ("audit", "allow")),
        *(server(80, proxyProtocol=value) for value in ("gRPC", "http")),
        *(
            authorization(target, *required)[-1]
            for required in ([], [web, network("10.0.0.0/8")], [web, account("b")])
        ),
        authorization(target, web, mesh_tls(identities=["*"]))[-1],
        authorization(target, {"kind": "NetworkAuthentication", "name": "without-a-group"})[-1],
        authorization(None)[-1],
        *(mesh_tls(identityRefs=[{"kind": kind, "name": "a"}]) for kind in ("namespace", "Pod")),
        *(
            network("10.0.0.0/8", exception)
            for exception in ("10.1.0.0/16", "10.0.0.0/8", "11.0.0.0/16", "office")
        ),
        server_authorization({"name": "a"}, unauthenticated=True, meshTLS={"identities": ["*"]}),
    ]
    for value in ("300ms", "300"):
        spec = {"routes": [{"name": "a", "condition": {"method": "GET"}, "timeout": value}]}
        objects.append(
            {
                **policy("ServiceProfile", "a.office.svc.cluster.local", spec),
                "apiVersion": "linkerd.io/v1alpha2",
            }
        )
    for obj in objects:
        obj["metadata"]["namespace"] = linkerd_rig.OFFICE
        try:
            cluster.resource(obj["apiVersion"], obj["kind"]).create(obj, dry_run=True)
            status = 201
        except ApiError as error:
            status = error.status
        assert status in ({400, 403, 422} if linted([obj], "LNT-040") else {201}), obj


@pytest.mark.parametrize("check", [check for check in TRIALS if check != "TEN-MSH-003"])
def test_the_good_installation_passes(
    cluster: Cluster, order: str, check: str, tmp_path: Path, matrix: Matrix
) -> None:
    (result,) = service_meshes.run(tmp_path, check, {cluster: order})
    assert result["verdict"] == "passed", result
    matrix.put(check, "mesh-trials/good", "passed")


@pytest.mark.parametrize(
    "mutant", [m for m in MUTANTS.values() if m.suite == "mesh-trials"], ids=lambda m: m.name
)
def test_the_mutant_fails(cluster: Cluster, mutant: Mutant, matrix: Matrix) -> None:
    linkerd_rig.await_control_plane(cluster)
    with linkerd_rig.mutated(cluster, mutant):
        for check in mutant.checks:
            service_meshes.assert_detected(cluster, mutant, check, TRIALS[check], LIMIT)
            matrix.put(check, f"mesh-trials/{mutant.name}", "failed")
