"""What the availability suite rests on, against a real control plane of three members."""

from __future__ import annotations

import base64
import json
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha import apiread, apiwrite, availability
from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube import kubeconfig, manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    ApiError,
    ImpactRefused,
    NotEvaluated,
    TransportError,
    UsageError,
)
from pytest_k8sha.core.model import Impact, Run, Verdict
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.faults.chaos.lock import ClusterLock, Locked
from pytest_k8sha.faults.probes.cluster_health import (
    canary,
    control_plane,
    failure_domains,
    transition,
)
from pytest_k8sha.faults.probes.sample import Outcome
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.workloads import inventory
from pytest_k8sha.rules.workloads.pod_placement import spread
from pytest_k8sha.suites.availability.control_plane import leader_election
from pytest_k8sha.suites.availability.disruptions import eviction
from pytest_k8sha.suites.availability.disruptions import pod_rescheduling as losing
from tests.integration.helpers import local_clusters

if TYPE_CHECKING:
    from collections.abc import Iterator

GOOD = bundled("fixtures", "workloads", "good.yaml")
TOLERATION = 2


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster of three members with the good workloads on it."""
    base = tmp_path_factory.mktemp("three")
    provider = local_clusters.provider_in(base)
    made = local_clusters.make(
        provider, base, "three", ProcessId.own(), members=3, node_grace=10, toleration=TOLERATION
    )
    try:
        cluster = Cluster(
            made.state, provider, run=Run("r-test", "test", 9_999_999_999), private=base
        )
        cluster.apply(manifests.load([GOOD]))
        yield cluster
    finally:
        provider.delete(made.state)


def evictable(cluster: Cluster) -> inventory.Inventory:
    """The good workloads, once their budgets have counted them: until then these let nobody go."""
    found, budgets = (
        inventory.settled(cluster, {"shop"}),
        cluster.resource("policy/v1", "PodDisruptionBudget"),
    )
    eventually(
        lambda: all(budget["status"].get("disruptionsAllowed") for budget in budgets.list("shop")),
        what="every budget lets somebody go",
        timeout=60,
    )
    return found


def ask_who(client: Any) -> dict[str, Any]:
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    info: dict[str, Any] = client.request(
        "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", body=body
    )
    return info["status"]["userInfo"]


def test_each_member_is_dialled_by_itself(three: Cluster) -> None:
    """Three endpoints lead to three servers, told apart by the audit log; the certificate is checked by name."""
    found = control_plane.endpoints(three)
    assert len({endpoint.url for endpoint in found}) == 3
    logs = [three.provider.logs(three.state)[f"audit-{n}"] for n in range(3)]
    for number, endpoint in enumerate(found):
        name = f"dialled-{number}"
        with pytest.raises(ApiError):
            three.client.at(endpoint.url, server_name=control_plane.SERVER_NAME).get(
                f"/api/v1/namespaces/{name}"
            )
        assert [name in log.read_text() for log in logs] == [n == number for n in range(3)]


@pytest.fixture
def logins(three: Cluster, tmp_path: Path) -> dict[str, Cluster]:
    """The cluster by kubeconfigs of the same server and other users: with a certificate, with a token, and with plugins
    that return either."""
    rights = {
        "apiGroup": "rbac.authorization.k8s.io",
        "kind": "ClusterRole",
        "name": "cluster-admin",
    }
    subject = {"kind": "ServiceAccount", "name": "default", "namespace": "default"}
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": "login"},
    }
    three.apply([{**binding, "roleRef": rights, "subjects": [subject]}])
    path = "/api/v1/namespaces/default/serviceaccounts/default/token"
    order = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": 3600},
    }
    token = three.client.request("POST", path, body=order)["status"]["token"]
    admin = kubeconfig.load(three.state.kubeconfig)
    user = admin.config["users"][0]["user"]
    keys = ("client-certificate", "client-key")
    certificate, key = (
        base64.b64decode(user[f"{name}-data"]).decode()
        if f"{name}-data" in user
        else Path(user[name]).read_text()
        for name in keys
    )

    def plugin(name: str, status: dict[str, str]) -> dict[str, Any]:
        answer = {
            "apiVersion": "client.authentication.k8s.io/v1",
            "kind": "ExecCredential",
            "status": status,
        }
        (tmp_path / name).write_text(json.dumps(answer))
        return {
            "exec": {
                "apiVersion": answer["apiVersion"],
                "command": "cat",
                "args": [str(tmp_path / name)],
                "interactiveMode": "Never",
            }
        }

    users = {
        "certificate": user,
        "token": {"token": token},
        "plugin-token": plugin("token", {"token": token}),
        "plugin-certificate": plugin(
            "certificate", {"clientCertificateData": certificate, "clientKeyData": key}
        ),
    }
    clusters = {}
    for name, login in users.items():
        file = tmp_path / f"{name}.kubeconfig"
        file.write_text(
            json.dumps({**admin.config, "users": [{**admin.config["users"][0], "user": login}]})
        )
        state = replace(three.state, kubeconfig=str(file))
        clusters[name] = Cluster(state, three.provider, run=three.run, private=tmp_path / "private")
    return clusters


def test_a_dead_api_server_is_found_by_any_login(
    three: Cluster, logins: dict[str, Cluster]
) -> None:
    """AVL-API-001 asks each API server by itself, and not the load balancer, which hides the dead one."""

    def verdict(cluster: Cluster) -> tuple[Verdict, set[str]]:
        servers, judge = control_plane.known(cluster), Judge()
        judge.add(control_plane.judge_health(servers, control_plane.answers(cluster, servers)))
        failed = {
            finding.subject.split(" /")[0]
            for finding in judge.findings
            if finding.verdict is Verdict.FAILED
        }
        return judge.conclude()[0], {server.url for server in servers if str(server) in failed}

    assert {name: verdict(cluster) for name, cluster in logins.items()} == dict.fromkeys(
        logins, (Verdict.PASSED, set())
    )
    listeners = three.provider.listeners(three.state)
    port = next(
        each.port for each in listeners if (each.component, each.member) == ("kube-apiserver", 1)
    )
    three.faults.kill("kube-apiserver", 1)
    try:
        expected = (Verdict.FAILED, {f"https://127.0.0.1:{port}"})
        assert {name: verdict(cluster) for name, cluster in logins.items()} == dict.fromkeys(
            logins, expected
        )
    finally:
        three.faults.start("kube-apiserver", 1)
        eventually(
            lambda: verdict(three)[0] is Verdict.PASSED,
            what="all API servers are healthy",
            timeout=120,
        )


def test_an_ended_login_says_nothing_of_a_server(three: Cluster, tmp_path: Path) -> None:
    """Every server refuses it, the stable address too: AVL-API-001 ends without a verdict on any of them."""
    config = kubeconfig.load(three.state.kubeconfig).config
    file = tmp_path / "kubeconfig"
    file.write_text(
        json.dumps({**config, "users": [{**config["users"][0], "user": {"token": "ended"}}]})
    )
    cluster = Cluster(
        replace(three.state, kubeconfig=str(file)), three.provider, run=three.run, private=tmp_path
    )
    with pytest.raises(ApiError, match="401"):
        control_plane.answers(cluster, control_plane.known(three))


def test_a_wrong_server_name_is_refused(three: Cluster) -> None:
    """A server whose certificate does not hold the name is not talked to."""
    endpoint = control_plane.endpoints(three)[0]
    with pytest.raises(TransportError) as caught:
        three.client.at(endpoint.url, server_name="elsewhere.example.com").get("/readyz")
    assert caught.value.kind == "tls"


def test_a_dialled_server_gets_the_identity(three: Cluster) -> None:
    """The identity goes along, and so does an impersonation with several groups, each for itself."""
    url = control_plane.endpoints(three)[1].url
    direct = three.client.at(url, server_name=control_plane.SERVER_NAME)
    assert ask_who(direct) == ask_who(three.client)
    both = three.client.impersonate("jane", ("dev", "ops")).at(
        url, server_name=control_plane.SERVER_NAME
    )
    assert ask_who(both)["username"] == "jane"
    assert {"dev", "ops"} <= set(ask_who(both)["groups"])


def test_a_real_server_tells_what_was_left_out(three: Cluster) -> None:
    """The words by which a real server excludes a check are understood."""
    text = three.client.get("/readyz", verbose="true", exclude="etcd")
    health = control_plane.parse_health(text, ok=True)
    assert health.excluded == ("etcd",)
    assert not health.failed
    assert control_plane.ESSENTIAL["/readyz"] <= set(health.said)


def test_the_servers_clock_is_this_machines(three: Cluster) -> None:
    """Here both are one machine; the review gives the time to the second."""
    before = clock.epoch()
    assert before - 1 <= control_plane.server_time(three) <= clock.epoch()


def test_leaders_lead_back_to_members(three: Cluster) -> None:
    """The holder of each Lease is one of the members that run the program."""
    for name, lease in control_plane.leader_leases(three).items():
        assert lease is not None
        member = three.faults.member_of(lease["spec"]["holderIdentity"])
        assert member in three.faults.running(name)
        assert len(three.faults.running(name)) == 3
    assert three.faults.member_of("somebody-else_1234") is None


def test_a_rehearsed_eviction_evicts_no_pod(three: Cluster) -> None:
    """Every workload is let through, and the same pods are there afterwards."""
    found = evictable(three)
    before = {pod["metadata"]["uid"] for pod in three.resource("v1", "Pod").list("shop")}
    judge = Judge()
    eviction.rehearse(three, judge, found)
    assert judge.conclude()[0] is Verdict.PASSED
    assert {pod["metadata"]["uid"] for pod in three.resource("v1", "Pod").list("shop")} == before


def test_pods_that_were_replaced_since_are_rehearsed_anew(three: Cluster) -> None:
    """An inventory from before a rollout knows none of the pods that there are."""
    found = evictable(three)
    found.pods = [
        {**pod, "metadata": {**pod["metadata"], "name": f"{pod['metadata']['name']}-before"}}
        for pod in found.pods
    ]
    judge = Judge()
    eviction.rehearse(three, judge, found)
    assert judge.conclude()[0] is Verdict.PASSED
    assert not any("-before" in finding.seen for finding in judge.findings)


def test_a_rehearsed_eviction_needs_no_more_than_rehearse(three: Cluster, tmp_path: Path) -> None:
    """Below rehearse it is refused before it is sent; at rehearse it is let through."""
    found = evictable(three)
    for ceiling, allowed in ((Impact.OBSERVE, False), (Impact.REHEARSE, True)):
        guarded = Cluster(
            three.state, three.provider, run=three.run, private=tmp_path, ceiling=ceiling
        )
        judge = Judge()
        if allowed:
            eviction.rehearse(guarded, judge, found)
            assert judge.conclude()[0] is Verdict.PASSED
        else:
            with pytest.raises(ImpactRefused):
                eviction.rehearse(guarded, judge, found)


def test_a_broken_pod_that_its_budget_keeps_is_found(three: Cluster) -> None:
    """With IfHealthyBudget two broken pods of three cannot be evicted (429); with AlwaysAllow they can."""
    pods, budgets = three.resource("v1", "Pod"), three.resource("policy/v1", "PodDisruptionBudget")
    inventory.settled(three, {"shop"})
    names = sorted(pod["metadata"]["name"] for pod in pods.list("shop", labels="app=mailer"))[:2]

    def ready(value: str) -> None:
        for name in names:
            conditions = [
                {**c, "status": value if c["type"] in {"Ready", "ContainersReady"} else c["status"]}
                for c in pods.get(name, "shop")["status"]["conditions"]
            ]
            pods.patch(name, {"status": {"conditions": conditions}}, "shop", subresource="status")

    def failure(policy: str) -> str:
        budgets.patch("mailer", {"spec": {"unhealthyPodEvictionPolicy": policy}}, "shop")
        three.snapshot.forget()
        found = inventory.read(three, {"shop"})
        found.workloads = [w for w in found.workloads if w.name == "mailer"]
        judge = Judge()
        eviction.rehearse(three, judge, found)
        (failed,) = (finding for finding in judge.findings if finding.verdict is Verdict.FAILED)
        return failed.seen

    ready("False")
    try:
        eventually(
            lambda: budgets.get("mailer", "shop")["status"]["currentHealthy"] == 1,
            what="the budget counts",
            timeout=60,
        )
        assert "its budget still protects it" in failure("IfHealthyBudget")
        # The third is healthy, and must stay.
        assert "its budget still protects it" not in failure("AlwaysAllow")
    finally:
        ready("True")


def test_young_workloads_are_waited_for(three: Cluster) -> None:
    """What was applied a moment ago is judged with its pods, not without."""
    found = inventory.settled(three, {"shop"})
    assert {str(w) for w in found.scalable} == {
        "Deployment shop/web",
        "Deployment shop/mailer",
        "StatefulSet shop/sessions",
    }
    assert [s.seen for s in spread.placement(found) if not s.ok] == []


def test_pods_leave_a_lost_node_as_the_option_says(three: Cluster) -> None:
    """Pods without tolerations of their own get the cluster's, which the option ``toleration`` sets."""
    pods = three.resource("v1", "Pod").list("shop")
    assert {transition.toleration(pod) for pod in pods} == {float(TOLERATION)}


@pytest.mark.parametrize(("allowed", "verdict"), [(120.0, Verdict.PASSED), (2.0, Verdict.FAILED)])
def test_a_lost_node_is_held_to_its_goal(three: Cluster, allowed: float, verdict: Verdict) -> None:
    """Each workload's pods are replaced, and the time without them is judged and drawn; the node is there again."""
    space, judge, found = (
        three.create_namespace("loss"),
        Judge(),
        inventory.settled(three, {"shop"}),
    )
    place = failure_domains.choose(found)
    losing.lose(three, judge, space, found, place, allowed)
    three.delete_namespace(space, wait=False)
    assert judge.conclude()[0] is verdict, judge.findings
    # A StatefulSet whose pod stands there keeps its name, and has a rule of its own.
    rows = {
        s: line["objective"][0]
        for line in judge.timelines
        if (s := line["subject"]).startswith("Deployment")
    }
    assert (
        {"Deployment shop/web"} <= rows.keys() <= {"Deployment shop/web", "Deployment shop/mailer"}
    )
    assert {(row["figure"], row["limit"], row["verdict"]) for row in rows.values()} == {
        ("replaced", allowed, str(verdict))
    }
    assert place.name in {n["metadata"]["name"] for n in inventory.settled(three, {"shop"}).nodes}


def test_nothing_is_lost_beside_another_experiment(three: Cluster) -> None:
    """While somebody else has the cluster neither a node nor a leader is taken away."""
    space, judge, found = (
        three.create_namespace("loss"),
        Judge(),
        inventory.settled(three, {"shop"}),
    )
    leaders = leader_election.candidates(three, judge, 30.0)
    with ClusterLock(three, "another", 60.0):
        with pytest.raises(Locked, match="another"):
            losing.lose(three, judge, space, found, failure_domains.choose(found), 120.0)
        with pytest.raises(Locked, match="another"):
            leader_election.kill_leaders(three, judge, space, leaders)
    three.delete_namespace(space, wait=False)
    assert [three.faults.running(one.name) for one in leaders] == [(0, 1, 2), (0, 1, 2)]


def test_the_canary_passes_the_strictest_pod_security(three: Cluster) -> None:
    """An experiment works in a namespace that enforces `restricted`."""
    namespace = three.create_namespace(labels={"pod-security.kubernetes.io/enforce": "restricted"})
    try:
        assert canary.placed(three, namespace, "canary", near="node-1") == "node-1"
    finally:
        three.delete_namespace(namespace, wait=False)


def test_reads_and_writes_are_probed_through_the_loss_of_a_member(three: Cluster) -> None:
    """While one API server is frozen, a probe of that one sees it down and back again, and writes by the cluster's
    address are read back whenever they succeed; their namespace goes with their probe."""
    frozen = apiread(
        three, url=control_plane.endpoints(three)[1].url, server_name=control_plane.SERVER_NAME
    )
    with (
        availability(apiwrite(three), rate=5, timeout=5.0) as write,
        availability(frozen, rate=5) as read,
    ):
        namespaces = [n["metadata"]["name"] for n in three.resource("v1", "Namespace").list()]
        (own,) = [name for name in namespaces if name.startswith("k8sha-probe")]
        with read.fault("kube-apiserver 1 stands still") as mark:
            three.faults.freeze("kube-apiserver", 1)
            mark.injected()
            eventually(lambda: read.outage().failed > 3, timeout=60)
            three.faults.thaw("kube-apiserver", 1)
        read.await_recovery()
        read.halt()  # a request that a busy machine delays after this is not part of the fault
        write.await_recovery()
    assert read.outage().outcomes[Outcome.TIMEOUT] > 3
    recovery = read.outage().recovery
    assert recovery
    assert recovery.bounded
    assert write.outage().outcomes[Outcome.OK] > 5
    assert write.outage().outcomes[Outcome.WRONG] == 0
    eventually(lambda: three.resource("v1", "Namespace").find(own) is None, timeout=60)


def test_a_probe_that_writes_needs_the_right(three: Cluster, tmp_path: Path) -> None:
    """Below *exercise* nothing is written, not even by a probe; a rate that is a load of its own is refused."""
    below = Cluster(
        three.state, three.provider, run=three.run, private=tmp_path, ceiling=Impact.OBSERVE
    )
    with pytest.raises(NotEvaluated):
        apiwrite(below)
    with pytest.raises(UsageError, match="fewer requests"):
        with availability(apiread(below), rate=500):
            pytest.fail("the block must not begin")
    with availability(apiread(below), rate=20) as probe:
        pass
    assert not probe.outage().failed
