"""The probes and faults that the availability suite uses, on a real control plane with three members."""

import base64
import json
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from pytest_k8sha import apiread, apiwrite, availability
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.control_plane import leader_election
from pytest_k8sha.checks.availability.disruptions import eviction, pod_rescheduling
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.clusters.kube import kubeconfig, manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    ApiError,
    ImpactRefused,
    NotEvaluated,
    TransportError,
    UsageError,
)
from pytest_k8sha.core.kubernetes.health_checks import parse_health
from pytest_k8sha.core.kubernetes.taints import seconds_until_eviction
from pytest_k8sha.core.model import Impact, Run, Verdict
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.lock import ClusterLock, Locked
from pytest_k8sha.experiments.probes.cluster_health import canary, control_plane, failure_domains
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.models.workloads import inventory
from tests.integration.helpers import local_clusters

SHOP_MANIFESTS = bundled("fixtures", "workloads", "good.yaml")
TOLERATION_SECONDS = 2
MEMBERS = (0, 1, 2)
LOGIN_METHODS = ["certificate", "token", "plugin-token", "plugin-certificate"]


@pytest.fixture(scope="module")
def ha_cluster(tmp_path_factory):
    """A cluster with three control plane members, and correct workloads in the namespace shop."""
    folder = tmp_path_factory.mktemp("three")
    provider = local_clusters.provider_in(folder)
    options = {"members": 3, "node_grace": 10, "toleration": TOLERATION_SECONDS}
    state = local_clusters.make(provider, folder, "three", ProcessId.own(), **options).state
    try:
        cluster = Cluster(state, provider, run=Run("r-test", "test", 9_999_999_999), private=folder)
        cluster.apply(manifests.load([SHOP_MANIFESTS]))
        yield cluster
    finally:
        provider.delete(state)


@pytest.fixture
def shop(ha_cluster):
    return inventory.settled(ha_cluster, {"shop"})


@contextmanager
def temporary_namespace(cluster, **options):
    name = cluster.create_namespace("test", **options)
    try:
        yield name
    finally:
        cluster.delete_namespace(name, wait=False)


def with_ceiling(cluster, ceiling, folder):
    return Cluster(
        cluster.state, cluster.provider, run=cluster.run, private=folder, ceiling=ceiling
    )


def with_credentials(cluster, credentials, folder):
    """The same cluster, through a kubeconfig whose user has these credentials."""
    config = kubeconfig.load(cluster.state.kubeconfig).config
    user = {**config["users"][0], "user": credentials}
    path = folder / "kubeconfig"
    path.write_text(json.dumps({**config, "users": [user]}))

    state = replace(cluster.state, kubeconfig=str(path))
    return Cluster(state, cluster.provider, run=cluster.run, private=folder)


def names(objects):
    return [obj["metadata"]["name"] for obj in objects]


def failed_findings(judge):
    return [finding for finding in judge.findings if finding.verdict is Verdict.FAILED]


def user_info(client):
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    return client.request("POST", path, body=review)["status"]["userInfo"]


def members_that_audited(cluster, text):
    logs = cluster.provider.logs(cluster.state)
    return [member for member in MEMBERS if text in logs[f"audit-{member}"].read_text()]


@pytest.fixture
def member_urls(ha_cluster):
    return [endpoint.url for endpoint in control_plane.endpoints(ha_cluster)]


class TestDirectConnection:
    def test_each_member_has_its_own_endpoint(self, member_urls):
        assert len(set(member_urls)) == len(MEMBERS)

    @pytest.mark.parametrize("member", MEMBERS)
    def test_reaches_only_the_selected_member(self, ha_cluster, member_urls, member):
        client = ha_cluster.client.at(member_urls[member], server_name=control_plane.SERVER_NAME)
        marker = f"sent-to-member-{member}"

        with pytest.raises(ApiError):
            client.get(f"/api/v1/namespaces/{marker}")

        assert members_that_audited(ha_cluster, marker) == [member]

    def test_rejects_a_certificate_for_another_name(self, ha_cluster, member_urls):
        client = ha_cluster.client.at(member_urls[0], server_name="elsewhere.example.com")

        with pytest.raises(TransportError) as caught:
            client.get("/readyz")

        assert caught.value.kind == "tls"

    def test_keeps_the_identity(self, ha_cluster, member_urls):
        client = ha_cluster.client.at(member_urls[1], server_name=control_plane.SERVER_NAME)

        assert user_info(client) == user_info(ha_cluster.client)

    def test_keeps_an_impersonated_user_and_groups(self, ha_cluster, member_urls):
        jane = ha_cluster.client.impersonate("jane", ("dev", "ops"))

        info = user_info(jane.at(member_urls[1], server_name=control_plane.SERVER_NAME))

        assert info["username"] == "jane"
        assert {"dev", "ops"} <= set(info["groups"])


def create_admin_token(cluster):
    rbac = "rbac.authorization.k8s.io"
    binding = {
        "apiVersion": f"{rbac}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": "login"},
        "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": "default"}],
    }
    cluster.apply([binding])

    token_request = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": 3600},
    }
    path = "/api/v1/namespaces/default/serviceaccounts/default/token"
    return cluster.client.request("POST", path, body=token_request)["status"]["token"]


def read_pem(user, field):
    if f"{field}-data" in user:
        return base64.b64decode(user[f"{field}-data"]).decode()
    return Path(user[field]).read_text()


def exec_plugin(path, status):
    """Kubeconfig credentials with a plugin that returns this status."""
    version = "client.authentication.k8s.io/v1"
    path.write_text(json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": status}))
    command = {"command": "cat", "args": [str(path)]}
    return {"exec": {"apiVersion": version, "interactiveMode": "Never", **command}}


def check_api_servers(cluster):
    """Returns the verdict of AVL-API-001, and the URLs of the API servers that fail it."""
    servers = control_plane.known(cluster)
    responses = control_plane.answers(cluster, servers)
    judge = Judge()
    judge.add(control_plane.judge_health(servers, responses))

    # A subject consists of the server and a path, such as /readyz.
    failed = {finding.subject.split(" /")[0] for finding in failed_findings(judge)}
    failed_urls = {server.url for server in servers if str(server) in failed}
    return SimpleNamespace(verdict=judge.conclude()[0], failed_urls=failed_urls)


def api_server_url(cluster, member):
    listeners = cluster.provider.listeners(cluster.state)
    ports = {(listener.component, listener.member): listener.port for listener in listeners}
    return f"https://127.0.0.1:{ports['kube-apiserver', member]}"


@pytest.fixture(scope="module")
def logins(ha_cluster, tmp_path_factory):
    """The cluster, once for each login method."""
    folder = tmp_path_factory.mktemp("plugins")
    token = {"token": create_admin_token(ha_cluster)}
    admin = kubeconfig.load(ha_cluster.state.kubeconfig).config["users"][0]["user"]
    key_pair = {
        "clientCertificateData": read_pem(admin, "client-certificate"),
        "clientKeyData": read_pem(admin, "client-key"),
    }
    credentials = {
        "certificate": admin,
        "token": token,
        "plugin-token": exec_plugin(folder / "token", token),
        "plugin-certificate": exec_plugin(folder / "certificate", key_pair),
    }
    return {
        method: with_credentials(ha_cluster, credentials[method], tmp_path_factory.mktemp(method))
        for method in LOGIN_METHODS
    }


@pytest.fixture(scope="module")
def api_server_crash(ha_cluster, logins):
    """The results for each login method, before and after one API server is killed."""
    url = api_server_url(ha_cluster, member=1)
    before = {method: check_api_servers(cluster) for method, cluster in logins.items()}

    ha_cluster.faults.kill("kube-apiserver", 1)
    try:
        after = {method: check_api_servers(cluster) for method, cluster in logins.items()}
    finally:
        ha_cluster.faults.start("kube-apiserver", 1)
        eventually(
            lambda: check_api_servers(ha_cluster).verdict is Verdict.PASSED,
            what="all API servers are healthy",
            timeout=120,
        )
    return SimpleNamespace(url=url, before=before, after=after)


class TestApiServerHealth:
    @pytest.mark.parametrize("method", LOGIN_METHODS)
    def test_passes_while_all_servers_run(self, api_server_crash, method):
        result = api_server_crash.before[method]

        assert result.verdict is Verdict.PASSED
        assert result.failed_urls == set()

    @pytest.mark.parametrize("method", LOGIN_METHODS)
    def test_finds_a_crashed_server_behind_the_load_balancer(self, api_server_crash, method):
        result = api_server_crash.after[method]

        assert result.verdict is Verdict.FAILED
        assert result.failed_urls == {api_server_crash.url}

    def test_an_invalid_token_is_an_error_instead_of_a_verdict(self, ha_cluster, tmp_path):
        servers = control_plane.known(ha_cluster)
        logged_out = with_credentials(ha_cluster, {"token": "expired"}, tmp_path)

        with pytest.raises(ApiError, match="401"):
            control_plane.answers(logged_out, servers)

    def test_an_excluded_readiness_check_is_parsed(self, ha_cluster):
        response = ha_cluster.client.get("/readyz", verbose="true", exclude="etcd")

        health = parse_health(response, ok=True)

        assert health.excluded == ("etcd",)
        assert not health.failed
        assert control_plane.ESSENTIAL["/readyz"] <= set(health.said)


def test_the_time_of_a_local_server_matches_the_local_clock(ha_cluster):
    before = clock.epoch()

    server_time = control_plane.server_time(ha_cluster)

    # The server rounds down to whole seconds.
    assert before - 1 <= server_time <= clock.epoch()


class TestLeaderLeases:
    @pytest.mark.parametrize("component", ["kube-controller-manager", "kube-scheduler"])
    def test_the_holder_is_one_of_the_running_members(self, ha_cluster, component):
        lease = control_plane.leader_leases(ha_cluster)[component]

        leader = ha_cluster.faults.member_of(lease["spec"]["holderIdentity"])

        assert leader in MEMBERS
        assert ha_cluster.faults.running(component) == MEMBERS

    def test_an_unknown_holder_is_not_a_member(self, ha_cluster):
        assert ha_cluster.faults.member_of("somebody-else_1234") is None


def dry_run_evictions(cluster, workloads):
    judge = Judge()
    eviction.check_evictions(cluster, workloads, judge)
    return judge


def pod_uids(cluster):
    return {pod["metadata"]["uid"] for pod in cluster.resource("v1", "Pod").list("shop")}


def with_name_suffix(pod, suffix):
    metadata = {**pod["metadata"], "name": pod["metadata"]["name"] + suffix}
    return {**pod, "metadata": metadata}


@pytest.fixture
def evictable_shop(ha_cluster, shop):
    """A new PodDisruptionBudget blocks evictions until its controller has counted the pods."""
    budgets = ha_cluster.resource("policy/v1", "PodDisruptionBudget")
    eventually(
        lambda: all(budget["status"].get("disruptionsAllowed") for budget in budgets.list("shop")),
        what="every budget allows a disruption",
        timeout=60,
    )
    return shop


class TestDryRunEviction:
    def test_passes_without_evicting_a_pod(self, ha_cluster, evictable_shop):
        before = pod_uids(ha_cluster)

        judge = dry_run_evictions(ha_cluster, evictable_shop)

        assert judge.conclude()[0] is Verdict.PASSED
        assert pod_uids(ha_cluster) == before

    def test_uses_the_new_pods_after_a_rollout(self, ha_cluster, evictable_shop):
        evictable_shop.pods = [with_name_suffix(pod, "-before") for pod in evictable_shop.pods]

        judge = dry_run_evictions(ha_cluster, evictable_shop)

        assert judge.conclude()[0] is Verdict.PASSED
        assert not any("-before" in finding.seen for finding in judge.findings)

    def test_is_refused_at_the_ceiling_observe(self, ha_cluster, evictable_shop, tmp_path):
        read_only = with_ceiling(ha_cluster, Impact.OBSERVE, tmp_path)

        with pytest.raises(ImpactRefused):
            dry_run_evictions(read_only, evictable_shop)

    def test_is_allowed_at_the_ceiling_rehearse(self, ha_cluster, evictable_shop, tmp_path):
        dry_run_only = with_ceiling(ha_cluster, Impact.REHEARSE, tmp_path)

        judge = dry_run_evictions(dry_run_only, evictable_shop)

        assert judge.conclude()[0] is Verdict.PASSED


def set_readiness(cluster, pod_names, status):
    pods = cluster.resource("v1", "Pod")
    for name in pod_names:
        conditions = pods.get(name, "shop")["status"]["conditions"]
        for condition in conditions:
            if condition["type"] in {"Ready", "ContainersReady"}:
                condition["status"] = status
        pods.patch(name, {"status": {"conditions": conditions}}, "shop", subresource="status")


def set_mailer_eviction_policy(cluster, policy):
    budgets = cluster.resource("policy/v1", "PodDisruptionBudget")
    budgets.patch("mailer", {"spec": {"unhealthyPodEvictionPolicy": policy}}, "shop")


def read_mailer(cluster):
    cluster.snapshot.forget()
    shop = inventory.read(cluster, {"shop"})
    shop.workloads = [workload for workload in shop.workloads if workload.name == "mailer"]
    return shop


@pytest.fixture(scope="class")
def two_of_three_mailers_unready(ha_cluster):
    inventory.settled(ha_cluster, {"shop"})
    budgets = ha_cluster.resource("policy/v1", "PodDisruptionBudget")
    pods = ha_cluster.resource("v1", "Pod").list("shop", labels="app=mailer")
    unready = sorted(names(pods))[:2]

    set_readiness(ha_cluster, unready, "False")
    try:
        eventually(
            lambda: budgets.get("mailer", "shop")["status"]["currentHealthy"] == 1,
            what="the budget counts one healthy pod",
            timeout=60,
        )
        yield
    finally:
        set_readiness(ha_cluster, unready, "True")


@pytest.mark.usefixtures("two_of_three_mailers_unready")
class TestUnhealthyPodEvictionPolicy:
    def test_if_healthy_budget_protects_an_unready_pod(self, ha_cluster):
        set_mailer_eviction_policy(ha_cluster, "IfHealthyBudget")

        judge = dry_run_evictions(ha_cluster, read_mailer(ha_cluster))

        (finding,) = failed_findings(judge)
        assert finding.code == "blocks-eviction"
        assert "its budget still protects it" in finding.seen

    def test_always_allow_protects_only_the_ready_pod(self, ha_cluster):
        set_mailer_eviction_policy(ha_cluster, "AlwaysAllow")

        judge = dry_run_evictions(ha_cluster, read_mailer(ha_cluster))

        (finding,) = failed_findings(judge)
        assert finding.code == "blocks-eviction"
        assert "its budget still protects it" not in finding.seen


def test_a_settled_inventory_has_every_workload_with_its_scheduled_pods(shop):
    assert {str(workload) for workload in shop.scalable} == {
        "Deployment shop/web",
        "Deployment shop/mailer",
        "StatefulSet shop/sessions",
    }
    assert [finding for finding in spread.placement(shop) if not finding.is_passed] == []


def test_pods_get_the_default_toleration_of_the_cluster(ha_cluster):
    pods = ha_cluster.resource("v1", "Pod").list("shop")

    assert {seconds_until_eviction(pod) for pod in pods} == {TOLERATION_SECONDS}


@pytest.fixture(
    scope="class",
    params=[
        pytest.param((120.0, Verdict.PASSED), id="objective met"),
        pytest.param((2.0, Verdict.FAILED), id="objective missed"),
    ],
)
def node_loss(request, ha_cluster):
    """Stops a node, with a limit in seconds for the replacement of its pods."""
    limit, expected = request.param
    shop = inventory.settled(ha_cluster, {"shop"})
    node = failure_domains.choose(shop)

    judge = Judge()
    with temporary_namespace(ha_cluster) as namespace:
        pod_rescheduling.Rescheduling(ha_cluster, namespace, shop, {node: judge}, limit).run()
    return SimpleNamespace(judge=judge, node_name=node.name, limit=limit, expected=expected)


def deployment_objectives(judge):
    """Omits StatefulSets, whose pods keep their names and are judged by another rule."""
    return {
        timeline["subject"]: timeline["objective"][0]
        for timeline in judge.timelines
        if timeline["subject"].startswith("Deployment")
    }


class TestNodeLoss:
    def test_the_verdict_depends_on_the_objective(self, node_loss):
        assert node_loss.judge.conclude()[0] is node_loss.expected, node_loss.judge.findings

    def test_each_affected_deployment_has_a_timeline(self, node_loss):
        deployments = set(deployment_objectives(node_loss.judge))

        # The mailer does not always have a pod on the node.
        assert deployments - {"Deployment shop/mailer"} == {"Deployment shop/web"}

    def test_each_timeline_shows_the_objective_and_its_verdict(self, node_loss):
        objectives = deployment_objectives(node_loss.judge).values()

        assert {objective["figure"] for objective in objectives} == {"replaced"}
        assert {objective["limit"] for objective in objectives} == {node_loss.limit}
        assert {objective["verdict"] for objective in objectives} == {str(node_loss.expected)}

    def test_the_node_is_back_afterwards(self, node_loss, shop):
        assert node_loss.node_name in names(shop.nodes)


class TestWhileAnotherExperimentHoldsTheLock:
    @pytest.fixture
    def another_machine(self, ha_cluster, tmp_path):
        return ClusterLock(ha_cluster, "another", 60.0, folder=tmp_path)

    def test_no_node_is_stopped(self, ha_cluster, shop, another_machine):
        node = failure_domains.choose(shop)

        with temporary_namespace(ha_cluster) as namespace, another_machine:
            with pytest.raises(Locked, match="another"):
                pod_rescheduling.Rescheduling(
                    ha_cluster, namespace, shop, {node: Judge()}, 120.0
                ).run()

    def test_no_leader_is_killed(self, ha_cluster, another_machine):
        judge = Judge()
        leaders = leader_election.candidates(ha_cluster, judge, 30.0)

        with temporary_namespace(ha_cluster) as namespace, another_machine:
            with pytest.raises(Locked, match="another"):
                leader_election.kill_leaders(ha_cluster, judge, namespace, leaders)

        assert [ha_cluster.faults.running(leader.name) for leader in leaders] == [MEMBERS, MEMBERS]


def test_the_canary_pod_meets_the_restricted_pod_security_standard(ha_cluster):
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}

    with temporary_namespace(ha_cluster, labels=labels) as namespace:
        node_name = canary.placed(ha_cluster, namespace, "canary", near="node-1")

    assert node_name == "node-1"


@pytest.fixture(scope="module")
def freeze(ha_cluster):
    """Freezes one API server while a probe reads from it and another writes through the load balancer."""
    url = control_plane.endpoints(ha_cluster)[1].url
    direct_read = apiread(ha_cluster, url=url, server_name=control_plane.SERVER_NAME)

    with (
        availability(apiwrite(ha_cluster), rate=5, timeout=5.0) as writes,
        availability(direct_read, rate=5) as reads,
    ):
        namespaces = names(ha_cluster.resource("v1", "Namespace").list())
        with reads.fault("kube-apiserver 1 is frozen") as fault:
            ha_cluster.faults.freeze("kube-apiserver", 1)
            fault.injected()
            eventually(lambda: reads.outage().failed > 3, timeout=60)
            ha_cluster.faults.thaw("kube-apiserver", 1)

        reads.await_recovery()
        reads.halt()  # A request that a busy machine delays after this is not part of the fault.
        writes.await_recovery()

    return SimpleNamespace(reads=reads.outage(), writes=writes.outage(), namespaces=namespaces)


class TestProbesOfAFrozenApiServer:
    def test_direct_reads_time_out(self, freeze):
        assert freeze.reads.outcomes[RequestOutcome.TIMEOUT] > 3

    def test_the_recovery_time_is_measured(self, freeze):
        assert freeze.reads.recovery
        assert freeze.reads.recovery.bounded

    def test_each_successful_write_is_read_back(self, freeze):
        assert freeze.writes.outcomes[RequestOutcome.OK] > 5
        assert freeze.writes.outcomes[RequestOutcome.WRONG] == 0

    def test_the_write_probe_deletes_its_namespace(self, ha_cluster, freeze):
        (probe_namespace,) = [name for name in freeze.namespaces if name.startswith("k8sha-probe")]
        namespaces = ha_cluster.resource("v1", "Namespace")

        eventually(lambda: namespaces.find(probe_namespace) is None, timeout=60)


class TestProbesOfAReadOnlyCluster:
    @pytest.fixture
    def read_only(self, ha_cluster, tmp_path):
        return with_ceiling(ha_cluster, Impact.OBSERVE, tmp_path)

    def test_a_write_probe_is_not_evaluated(self, read_only):
        with pytest.raises(NotEvaluated):
            apiwrite(read_only)

    def test_a_high_request_rate_is_refused(self, read_only):
        with pytest.raises(UsageError, match="fewer requests"):
            with availability(apiread(read_only), rate=500):
                pytest.fail("the block must not begin")

    def test_reads_at_a_moderate_rate_succeed(self, read_only):
        with availability(apiread(read_only), rate=20) as probe:
            pass

        assert not probe.outage().failed
