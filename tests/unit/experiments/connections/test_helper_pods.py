"""The life cycle of helper pods, and the modules that use it, against an in-memory Pod resource."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.network_isolation import new_pods
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes import conditions, objects, pod_status
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.backups import helper_pod
from pytest_k8sha.experiments.connections.probing import client_pods, probe_pods
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.models.network.endpoints import Address, Namespace, Pod

READY = {
    "phase": "Running",
    "podIP": "192.0.2.1",
    "conditions": [{"type": "Ready", "status": "True"}],
}
UNSCHEDULABLE = {
    "phase": "Pending",
    "conditions": [{"type": "PodScheduled", "status": "False", "message": "no node"}],
}


def waiting(reason: str, message: str = "details") -> Object:
    return {
        "phase": "Pending",
        "containerStatuses": [
            {"name": "main", "state": {"waiting": {"reason": reason, "message": message}}}
        ],
    }


def api_error(status: int) -> ApiError:
    return ApiError(status, method="GET", path="", reason="", message="error")


def manifest(name: str) -> Object:
    return {
        "metadata": {"name": name, "namespace": "shop"},
        "spec": {"containers": [{"name": "main", "image": "app"}]},
    }


class Pods:
    """A cluster and its Pod resource. Each read of a pod takes the next of ``statuses``; the last one repeats."""

    kinds = ()

    def __init__(self, *statuses: Object | Exception) -> None:
        self.statuses = statuses
        self.stored: dict[str, Object] = {}
        self.reads: list[str] = []
        self.client = self
        self.state = SimpleNamespace(options={})
        self.guard = SimpleNamespace(own=set())

    def resource(self, *_: str) -> Pods:
        return self

    def create(self, body: Object, namespace: str = "") -> Object:
        name = body["metadata"]["name"]
        if name == "denied":
            raise api_error(403)
        metadata = {
            **body["metadata"],
            "namespace": namespace or body["metadata"]["namespace"],
            "uid": name,
        }
        self.stored[name] = {"metadata": metadata, "spec": {**body["spec"], "nodeName": "n1"}}
        return self.stored[name]

    def get(self, name: str, namespace: str) -> Object:
        assert namespace == self.stored[name]["metadata"]["namespace"]
        status = self.statuses[min(self.reads.count(name), len(self.statuses) - 1)]
        self.reads.append(name)
        if isinstance(status, Exception):
            raise status
        return {**self.stored[name], "status": status}

    def find(self, name: str, _namespace: str) -> Object | None:
        return self.stored.get(name)

    def list(self, namespace: str, *, labels: str) -> Any:
        assert labels
        return [self.get(name, namespace) for name in self.stored]

    def delete(self, name: str, namespace: str, *, grace: int, missing_ok: bool) -> None:
        assert (grace, missing_ok) == (0, True)
        assert self.stored.pop(name)["metadata"]["namespace"] == namespace


def cluster_with(*statuses: Object | Exception) -> Any:
    return Pods(*statuses)


def test_pods_are_deleted_after_an_error_in_the_block() -> None:
    cluster = cluster_with()
    with (
        pytest.raises(KeyError),
        helper_pods.created(cluster, [manifest("a"), manifest("b")]) as pods,
    ):
        raise KeyError(len(pods))
    assert cluster.stored == {}


def test_a_denied_pod_leaves_no_earlier_pod_behind() -> None:
    cluster = cluster_with()
    with pytest.raises(ApiError), helper_pods.created(cluster, [manifest("a"), manifest("denied")]):
        pytest.fail("the block must not run")
    assert cluster.stored == {}


def test_a_persona_creates_and_the_administrator_deletes() -> None:
    cluster = cluster_with()
    create_only = SimpleNamespace(create=cluster.create)
    persona: Any = SimpleNamespace(resource=lambda *_: create_only)
    cluster.create = None
    with helper_pods.created(cluster, [manifest("a")], client=persona):
        assert [*cluster.stored] == ["a"]
    assert cluster.stored == {}


def test_the_wait_retries_server_errors_and_reads_no_ready_pod_again(fake_clock: None) -> None:
    cluster = cluster_with(api_error(503), UNSCHEDULABLE, READY)
    with tenant_pods.running(cluster, [manifest("b"), manifest("a")]) as pods:
        assert [(objects.name_of(pod), conditions.is_ready(pod)) for pod in pods] == [
            ("b", True),
            ("a", True),
        ]
    assert sorted(cluster.reads) == [*"aaabbb"]
    assert cluster.stored == {}


def test_a_denied_read_ends_the_wait(fake_clock: None) -> None:
    cluster = cluster_with(api_error(403), READY)
    with pytest.raises(ApiError), tenant_pods.running(cluster, [manifest("a")]):
        pytest.fail("the block must not run")


def test_an_image_that_is_refused_ends_the_wait_at_once(fake_clock: None) -> None:
    cluster = cluster_with(waiting("ContainerCreating"), waiting("ErrImagePull", "not found"))
    with pytest.raises(
        NotEvaluated, match="the probe image app cannot start: ErrImagePull: not found"
    ):
        tenant_pods.await_ready(cluster, [cluster.create(manifest("a"))])
    assert len(cluster.reads) == 2


def test_a_probe_pod_outlasts_a_registry_that_is_busy(fake_clock: None) -> None:
    cluster = cluster_with(waiting("ErrImagePull", "pull QPS exceeded"), READY)
    assert tenant_pods.await_ready(cluster, [cluster.create(manifest("a"))])


def test_a_registry_that_stays_away_is_named_at_the_deadline(fake_clock: None) -> None:
    cluster = cluster_with(waiting("ErrImagePull", "i/o timeout"))
    with pytest.raises(NotEvaluated, match="ErrImagePull: i/o timeout"):
        tenant_pods.await_ready(cluster, [cluster.create(manifest("a"))])


def test_a_backup_reader_outlasts_a_failed_pull(fake_clock: None) -> None:
    """Without ``start_error``, only the deadline ends the wait."""
    cluster = cluster_with(waiting("ErrImagePull"), READY)
    with helper_pod.running(cluster, manifest("a"), "backups") as pod:
        assert (pod.name, pod.namespace) == ("a", "backups")
    assert cluster.stored == {}


def test_a_timeout_explains_the_pending_pods(fake_clock: None) -> None:
    cluster, timer = (
        cluster_with(waiting("CreateContainerConfigError", "no Secret")),
        clock.Deadline(0),
    )
    with pytest.raises(WaitTimeout) as raised:
        helper_pods.wait_for(cluster, [cluster.create(manifest("a"))], what="it runs", timeout=5)
    assert raised.value.last == "pod a (CreateContainerConfigError: no Secret)"
    assert timer.spent >= 5


def test_probe_pods_that_time_out_are_not_evaluated(fake_clock: None) -> None:
    cluster = cluster_with(UNSCHEDULABLE)
    pod = cluster.create(manifest("a"))
    with pytest.raises(NotEvaluated, match=r"were not ready: a \(app: Unschedulable: no node\)"):
        tenant_pods.await_ready(cluster, [pod], timeout=1)
    with pytest.raises(
        NotEvaluated,
        match=r"1 of 2 pods of the probe image app .*: shop/a \(Unschedulable: no node\)",
    ):
        probe_pods._await(cluster, "mark", ["shop"], 2, "app")


def test_a_selector_waits_for_the_expected_number_of_pods(fake_clock: None) -> None:
    cluster = cluster_with(UNSCHEDULABLE, READY)
    assert canary.placed(cluster, "shop", "web") == "n1"
    with pytest.raises(WaitTimeout):
        helper_pods.wait_for_selected(
            cluster, ["shop"], "app=web", count=2, what="two run", timeout=1, interval=0.1
        )


def test_a_client_pod_runs_without_being_ready(fake_clock: None) -> None:
    cluster = cluster_with(UNSCHEDULABLE, {"phase": "Running"})
    order, expects = SimpleNamespace(allowProbes=True), SimpleNamespace(labels={})
    tenant: Any = SimpleNamespace(cluster=cluster, namespaces=["shop"], spec=order, expects=expects)
    with client_pods.created(tenant, "shop") as pod:
        pod.await_running()
        assert cluster.guard.own == {("", "pods", f"shop/{pod.name}")}
    assert (len(cluster.reads), cluster.stored) == (2, {})


def probes() -> Any:
    namespaces = {name: Namespace(name) for name in ("shop", "bank")}
    return SimpleNamespace(
        nodes=[Address("192.0.2.9", node="n1")],
        namespaces=namespaces,
        pods={
            name: [Pod("probe", namespace, "192.0.2.2")] for name, namespace in namespaces.items()
        },
        prober=lambda: SimpleNamespace(logs=lambda *_: ({}, {})),
    )


def test_new_client_pods_are_read_once_they_have_terminated(fake_clock: None) -> None:
    ends = {"tcp-0": {"exitCode": 0}, "udp-0": {"exitCode": 1, "message": "TIMEOUT"}}
    statuses = [{"name": name, "state": {"terminated": end}} for name, end in ends.items()]
    cluster = cluster_with(READY, {"phase": "Failed", "containerStatuses": statuses})
    attempts = new_pods.probe_egress_at_start(
        cluster, probes(), [("shop", "bank")], {}, {}, repeats=2
    )
    assert [attempt.through for attempt in attempts] == [True, False] * 2
    assert attempts[0].name == "shop on n1 → bank/probe, TCP"
    assert cluster.stored == {}


@pytest.mark.parametrize(("delay", "reads"), [(0, 2), (3, 3)])
def test_a_new_server_is_probed_as_soon_as_it_has_an_address(
    delay: int, reads: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With a start delay, its container must run as well."""
    running = {**READY, "containerStatuses": [{"state": {"running": {}}}]}
    cluster, addresses = cluster_with(UNSCHEDULABLE, READY, running), []

    def probe(_agent: object, ip: str, _ready: object) -> Object:
        addresses.append(ip)
        return {"TCP": []}

    monkeypatch.setattr(new_pods, "_await_server", lambda _: 0.0)
    monkeypatch.setattr(new_pods, "_probe_until_ready", probe)
    (attempt,) = new_pods.probe_ingress_at_start(
        cluster, probes(), [("shop", "bank")], {}, {"bank": delay}
    )
    assert attempt.name == "shop/probe → bank on n1, TCP"
    assert (addresses, len(cluster.reads), cluster.stored) == (["192.0.2.1"], reads, {})


@pytest.mark.parametrize(
    "change", [{"uid": "another"}, {"deletionTimestamp": "2026-01-01T00:00:00Z"}]
)
def test_a_replaced_or_terminating_pod_has_not_survived(change: Object) -> None:
    cluster = cluster_with()
    pod = cluster.create(manifest("a"))
    assert helper_pods.surviving(cluster, pod) == pod
    cluster.stored["a"] = {"metadata": {**pod["metadata"], **change}}
    assert helper_pods.surviving(cluster, pod) is None
    cluster.stored.clear()
    assert helper_pods.surviving(cluster, pod) is None


def test_a_crash_loop_is_a_start_failure() -> None:
    status = waiting("CrashLoopBackOff")
    status["containerStatuses"][0]["lastState"] = {"terminated": {"exitCode": 2, "reason": "Error"}}
    assert helper_pods.start_failure({**manifest("a"), "status": status}).endswith("exit code 2")
    assert (
        helper_pods.start_failure({**manifest("a"), "status": waiting("ContainerCreating")}) == ""
    )


@pytest.mark.parametrize(
    "pod", [{}, {"status": None}, {"status": {"containerStatuses": [{"state": None}]}}]
)
def test_a_pod_without_a_status_can_be_read(pod: Object) -> None:
    assert (
        pod_status.has_started(pod),
        pod_status.restart_count(pod),
        helper_pods.explain({**manifest("a"), **pod}),
    ) == (
        False,
        0,
        "Pending",
    )
