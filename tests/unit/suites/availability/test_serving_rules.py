"""The trials' own decisions, without a cluster: what is taken, where data lie, who serves an Ingress, what load is."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, TransportError
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.journal import Journal, read
from pytest_k8sha.faults.chaos import preflight
from pytest_k8sha.faults.chaos.engine import Target as Hit
from pytest_k8sha.faults.chaos.engines.pods import PodsEngine
from pytest_k8sha.faults.chaos.spec import Pods
from pytest_k8sha.faults.probes import traffic_thresholds
from pytest_k8sha.faults.probes.cluster_health.failure_domains import Place
from pytest_k8sha.faults.probes.cluster_health.state_recorder import ClusterState, PodState
from pytest_k8sha.faults.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.faults.probes.target import Target
from pytest_k8sha.faults.probes.traffic import Traffic
from pytest_k8sha.reports.sections.timeline import Timeline
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.workloads.model import Workload
from pytest_k8sha.rules.workloads.networking import service_frontends
from pytest_k8sha.rules.workloads.networking.service_frontends import ServiceFrontend
from pytest_k8sha.suites.availability.disruptions import (
    baseline,
    draining,
    node_loss,
    pod_loss,
    replica_loss,
    rolling_update,
    scaling,
    zones,
)
from pytest_k8sha.suites.availability.networking import ingress_controllers, sessions
from pytest_k8sha.suites.availability.stateful import data_persistence
from tests import detection
from tests.unit.workload_sample import inventory, nodes, pods, service, thing, workload

if TYPE_CHECKING:
    from pathlib import Path


class Untouched:
    """A cluster that must not be touched."""

    def __getattr__(self, name: str) -> Any:
        raise AssertionError(f"the cluster was asked for its {name}")


TRIALS: list[tuple[Any, str]] = [
    (baseline.probe_services, "calm"),
    (rolling_update.update, "update"),
    (rolling_update.roll_out_unpullable_image, "image"),
    (pod_loss.remove, "delete"),
    (pod_loss.unready, "unready"),
    (sessions.delete_session_pods, "sessions"),
    (data_persistence.check_data_after_restart, "storage"),
    (ingress_controllers.lose_replica, "ingress"),
    (scaling.scale, "scale"),
    (zones.lose, "zone"),
    (lambda cluster, _, found, threshold: draining.drain(cluster, found, threshold), "drain"),
    (lambda cluster, _, found, threshold: node_loss.kubelet(cluster, found, threshold), "kubelet"),
]


@pytest.mark.parametrize(("trial", "name"), TRIALS, ids=[name for _, name in TRIALS])
def test_without_a_workload_nothing_is_taken_away(trial: Any, name: str) -> None:
    """A namespace that there is none of, or an empty one: no fault is made, and nothing is passed."""
    judge, error = Judge(), None
    try:
        trial(Untouched(), judge, inventory(), traffic_thresholds.DEFAULTS[name])
    except NotEvaluated as raised:
        error = raised
    assert judge.conclude(error)[0] in {Verdict.NOT_EVALUATED, Verdict.INCONCLUSIVE}


@pytest.mark.parametrize(
    ("trial", "name"),
    [(pod_loss.unready, "unready"), (data_persistence.check_data_after_restart, "storage")],
)
def test_a_workload_without_a_ready_pod_is_reported(trial: Any, name: str) -> None:
    """Nothing can be taken from it: the others do not pass for it."""
    judge, front = Judge(), service("ledger", "ledger", clusterIP="10.96.0.9")
    trial(
        Untouched(),
        judge,
        inventory(ledger(None, ("data", "/data")), services=[front]),
        traffic_thresholds.DEFAULTS[name],
    )
    assert [(f.subject, f.verdict) for f in judge.findings] == [
        ("StatefulSet shop/ledger", Verdict.INCONCLUSIVE)
    ]


def test_a_workload_at_zero_beside_an_autoscaler_has_nothing_to_lose() -> None:
    """KEDA takes the last pod away while there is no work, and its autoscaler still says that it wants one."""
    idle, judge = ledger(None, ("data", "/data")), Judge()
    idle.obj["spec"]["replicas"] = 0
    scaler = thing(
        "HorizontalPodAutoscaler",
        minReplicas=1,
        scaleTargetRef={"kind": "StatefulSet", "name": "ledger"},
    )
    found = inventory(
        idle, autoscalers=[scaler], services=[service("ledger", "ledger", clusterIP="10.96.0.9")]
    )
    for trial, name in (
        (pod_loss.remove, "delete"),
        (pod_loss.unready, "unready"),
        (data_persistence.check_data_after_restart, "storage"),
    ):
        with pytest.raises(NotEvaluated):
            trial(Untouched(), judge, found, traffic_thresholds.DEFAULTS[name])  # type: ignore[operator]


CLAIMS = [{"metadata": {"name": "data"}}]


def ledger(notes: dict[str, str] | None = None, *mounts: tuple[str, str]) -> Workload:
    """A StatefulSet with the claim ``data`` and the emptyDir ``scratch``."""
    mounted = [{"name": name, "mountPath": path} for name, path in mounts]
    pod = {
        "containers": [{"name": "agent"}, {"name": "ledger", "volumeMounts": mounted}],
        "volumes": [{"name": "scratch", "emptyDir": {}}],
    }
    selector = {"matchLabels": {"app": "ledger"}}
    made = workload(
        "ledger", kind="StatefulSet", pod=pod, volumeClaimTemplates=CLAIMS, selector=selector
    )
    made.obj["spec"]["template"]["metadata"]["annotations"] = notes or {}
    return made


def test_data_lie_where_claims_are_mounted() -> None:
    """Each claim's place, in the container that has it; not an emptyDir's."""
    (place,) = data_persistence.places(ledger(None, ("data", "/data/"), ("scratch", "/scratch")))
    assert (place.container, place.folder, place.lies) == (
        "ledger",
        "/data",
        "persistentVolumeClaim data",
    )
    assert place.labels == "app=ledger"
    assert list(data_persistence.places(ledger(None, ("scratch", "/scratch")))) == []


def test_a_workload_says_where_its_data_lie() -> None:
    """Then that folder counts, and the nearest mount above it tells what it lies on."""
    notes = {data_persistence.DATA_ANNOTATION: "/var/lib/ledger/"}
    for mounts, container, lies in (
        ([("data", "/var/lib")], "ledger", "persistentVolumeClaim data"),
        ([("data", "/var/lib"), ("scratch", "/var/lib/ledger")], "ledger", "emptyDir scratch"),
        ([("data", "/var/lib/led")], "agent", "the container's own files"),
    ):
        (place,) = data_persistence.places(ledger(notes, *mounts))
        assert (place.folder, place.container, place.lies) == ("/var/lib/ledger", container, lies)


@pytest.mark.parametrize(
    ("writes", "removes", "left", "open_"),
    [
        (TransportError("timeout", method="EXEC", path="/", cause="late"), None, set(), False),
        # Of which an empty file is left.
        (ExecResult(1, "", "No space left on device"), None, set(), False),
        (
            ApiError(500, method="EXEC", path="/", message="no such program: sh"),
            "same",
            set(),
            False,
        ),
        (
            TransportError("reset", method="EXEC", path="/", cause="gone"),
            "same",
            {"/data/.word"},
            True,
        ),
    ],
)
def test_a_mark_that_may_have_been_written_is_removed(
    writes: Any,
    removes: str | None,
    left: set[str],
    open_: bool,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    """A lost answer, or half a write, leaves it among the data of others. Where it cannot be removed now the journal
    keeps it; a pod that runs no command has written nothing."""
    files: set[str] = set()

    def execute(_: Any, __: str, ___: str, words: list[str], **____: Any) -> ExecResult:
        if words[2] == data_persistence.REMOVE and removes is None:
            files.discard(words[-1])
            return ExecResult(0, "", "")
        if words[2] == data_persistence.WRITE and not isinstance(writes, ApiError):
            files.add(words[-1])
        if isinstance(writes, Exception):
            raise writes
        return writes  # type: ignore[no-any-return]

    monkeypatch.setattr(data_persistence, "execute", execute)
    journal = Journal(tmp_path / "journal.jsonl", run="r1", label="me")
    running: Any = SimpleNamespace(
        list=lambda *_, **__: [{"metadata": {"name": "db-0"}, "status": {"phase": "Running"}}]
    )
    cluster: Any = SimpleNamespace(
        name="east",
        client=None,
        journal=journal,
        resource=lambda *_: running,
        guard=SimpleNamespace(journal=journal, uid=""),
    )
    place, judge = data_persistence.DataFolder("shop", "app=db", "db", "/data", "a claim"), Judge()
    with ExitStack() as stack:
        assert not data_persistence._write_marker(
            cluster, judge, stack, pod_loss.PodTarget(workload("db"), "db-0"), place, "word"
        )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert files == left
    assert bool(read(journal.path).open) is open_


def test_the_container_that_serves_is_taken() -> None:
    """Not the first one, where that is a helper whose loss no user feels."""
    serving = {"name": "app", "ports": [{"name": "http", "containerPort": 8080}]}
    web = workload(pod={"containers": [{"name": "log-shipper"}, serving]})
    found = pods(web, "node-1")
    (one,) = pod_loss.choose_targets(inventory(web, services=[service()], pods=found))
    assert (one.path, one.container) == ("shop/web-node-1-0", "app")
    target = preflight.pod_target(found[0])
    statuses = [
        {"name": name, "containerID": f"containerd://{name}"} for name in ("log-shipper", "app")
    ]
    for containers, killed in (({("shop", one.name): one.container}, "app"), ({}, "log-shipper")):
        engine = PodsEngine(Cluster.__new__(Cluster), containers)
        engine._pods = {
            target.uid: {**found[0], "spec": {**web.pod, "nodeName": "node-1"}, "status": {}}
        }
        engine._pods[target.uid]["status"] = {"containerStatuses": statuses}
        assert engine._container(target, Pods(namespaces=("shop",))) == (
            "node-1",
            f"containerd://{killed}",
        )


def test_nothing_is_said_of_a_pod_that_went_before_the_fault() -> None:
    """Its workload is whole the whole time, which is no proof of anything; its users felt nothing, as nothing was."""
    seen = [PodState(uid, "shop", uid, "a", {}, True, False, 0, "", "") for uid in ("one", "two")]
    taken = [pod_loss.PodTarget(workload(pod.name), pod.name, pod) for pod in seen]
    taken.append(pod_loss.PodTarget(workload("three"), "three"))  # not even the film has seen it
    judge = Judge()
    assert pod_loss.confirmed_targets(
        judge, taken, [Hit("Pod", "one", "shop", "one"), Hit("Pod", "two", "shop", "new")]
    ) == [taken[0]]
    assert [finding.verdict for finding in judge.findings] == [Verdict.INCONCLUSIVE] * 2
    front = ServiceFrontend(taken[1].workload, service("two"), "10.96.0.7", 80, "http", "/")
    traffic = Traffic(Cluster.__new__(Cluster), [front], traffic_thresholds.DEFAULTS["kill"])
    traffic.probes.append((front, Any))  # type: ignore[arg-type]
    traffic.touched = {str(taken[0].workload)}
    traffic.judge(judge)
    assert judge.findings[-1].verdict is Verdict.NOT_EVALUATED
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_the_zone_that_is_lost() -> None:
    """One without a control plane, that carries the most workloads; a single node where there are no zones."""
    web, api = workload("web"), workload("api")
    placed = [*pods(web, "node-1", "node-2"), *pods(api, "node-2")]
    six = nodes(6)
    six[0]["metadata"]["labels"][CONTROL_PLANE] = ""
    assert zones.choose(inventory(web, api, nodes=six, pods=placed)) == Place(
        "zone zone-2", frozenset({"node-2", "node-5"}), zone=True
    )
    one = nodes(3, zones=1)
    one[0]["metadata"]["labels"][CONTROL_PLANE] = ""
    assert zones.choose(inventory(web, api, nodes=one, pods=placed)) == Place(
        "node-2", frozenset({"node-2"})
    )
    with pytest.raises(Inconclusive, match="needs another ready"):
        zones.choose(inventory(web, nodes=nodes(1)))


def test_the_node_that_loses_its_kubelet() -> None:
    """One with a pod of a StatefulSet, not the one with the most workloads; and none for the sake of names where no
    worker has such a pod."""
    web, api, names = workload("web"), workload("api"), workload("ledger", kind="StatefulSet")
    placed = [*pods(web, "node-1", "node-2"), *pods(api, "node-2")]
    four = nodes(4)
    four[0]["metadata"]["labels"][CONTROL_PLANE] = ""
    assert draining.choose_worker(inventory(web, api, nodes=four, pods=placed)) == "node-2"
    assert (
        node_loss.node_with_stateful_pods(
            inventory(web, api, names, nodes=four, pods=[*placed, *pods(names, "node-3")])
        )
        == "node-3"
    )
    with pytest.raises(NotEvaluated, match="no StatefulSet"):
        node_loss.node_with_stateful_pods(inventory(web, api, nodes=four, pods=placed))
    with pytest.raises(Inconclusive):
        node_loss.node_with_stateful_pods(
            inventory(web, names, nodes=four, pods=[*placed, *pods(names, "node-0")])
        )


def test_which_services_need_session_affinity() -> None:
    """Whom the Service promises it, and whom it is said to be needed by."""

    def sticky(notes: dict[str, str], **spec: Any) -> bool:
        one = service(**spec)
        one["metadata"]["annotations"] = notes
        return ServiceFrontend(workload(), one, "10.96.0.7", 80, "http", "/").sticky

    assert sticky({}, sessionAffinity="ClientIP")
    assert sticky({service_frontends.STICKY: "true"}, sessionAffinity="None")
    assert not sticky({service_frontends.STICKY: "no"})


def gate(
    name: str, labels: dict[str, str] | None = None, address: str = "", kind: str = "LoadBalancer"
) -> Any:
    found = thing("Service", name, type=kind)
    found["metadata"]["labels"] = labels or {}
    found["status"] = {"loadBalancer": {"ingress": [{"ip": address}] if address else []}}
    return found


def test_the_controller_of_an_ingress_is_found() -> None:
    """By its class's annotation, by the address that it wrote, by the labels of its chart; else not at all."""
    nginx = {"app.kubernetes.io/name": "ingress-nginx", "app.kubernetes.io/component": "controller"}
    services = [
        gate("web"),
        gate("admission", nginx, kind="ClusterIP"),
        gate("nginx", nginx),
        gate("lb", None, "9.9.9.9"),
    ]
    kind = {"metadata": {"name": "public"}, "spec": {"controller": "k8s.io/ingress-nginx"}}
    plain, published = thing("Ingress"), thing("Ingress")
    published["status"] = {"loadBalancer": {"ingress": [{"ip": "9.9.9.9"}]}}

    def found(ingress: Any, kind: Any, *more: Any) -> str:
        hit = ingress_controllers.controller(services, ingress, kind, more)
        return hit["metadata"]["name"] if hit else ""

    assert found(plain, kind) == "nginx"
    assert found(published, kind) == "lb"
    noted = {
        **kind,
        "metadata": {"name": "public", "annotations": {ingress_controllers.SERVICE: "shop/web"}},
    }
    assert found(published, noted) == "web"
    own = {**kind, "spec": {"controller": "example.com/own"}}
    assert found(plain, own) == ""
    assert found(plain, own, lambda services, *_: services[3]) == "lb"
    # A plugin's way goes first.
    assert found(plain, kind, lambda services, *_: services[0]) == "web"
    assert found(plain, kind, lambda *_: None) == "nginx"


def test_a_service_without_a_selector_selects_no_workload() -> None:
    """Its endpoints were made by hand: no selector means none, and not every pod of the namespace."""
    judge, one = Judge(), gate("by-hand")
    asked = replica_loss.ServiceProbe(
        "Ingress shop/web", one, Target("http://127.0.0.1:1/"), 10.0, 5.0
    )
    nobody: Any = Untouched()
    replica_loss.lose_replicas(
        nobody,
        judge,
        [asked],
        traffic_thresholds.DEFAULTS["ingress"],
        replica_loss.ReplicaFault("ingress", "kill"),
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert "no selector" in judge.findings[0].seen


def scaler(wanted: int, used: int | None) -> Any:
    target = {"type": "Utilization", "averageUtilization": wanted}
    found = thing(
        "HorizontalPodAutoscaler",
        metrics=[{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
    )
    current = [
        {"type": "Resource", "resource": {"name": "cpu", "current": {"averageUtilization": used}}}
    ]
    found["status"] = {"currentMetrics": current if used is not None else None}
    return found


@pytest.mark.parametrize(
    ("moment", "verdict"),
    [
        (ObservedTransition(3.0, 3.4), Verdict.PASSED),
        (ObservedTransition(119.8, 120.3), Verdict.INCONCLUSIVE),
        (ObservedTransition(120.1, 121.0), Verdict.FAILED),
        (ObservedTransition(120.1, None), Verdict.FAILED),
    ],
)
def test_a_time_that_no_probe_watches_is_a_row_of_the_report(
    moment: ObservedTransition, verdict: Verdict
) -> None:
    """Fault, objective, interval and verdict of each trial that only looks; and `--k8sha-compare` can then see it."""
    web, judges = workload("web"), [Judge(), Judge(), Judge()]
    within = replace(traffic_thresholds.DEFAULTS["drain"], within=120)
    frame = ClusterState(0, 0, {}, {}, {}, {})
    pod_loss._judge_recovery(
        judges[0], pod_loss.PodTarget(web, "web-1"), moment, within, frame, "delete"
    )
    drained = draining.DrainResult("node-1", within, Traffic(Cluster.__new__(Cluster), [], within))
    drained.evicted[Hit("Pod", "web-1", "shop", "1")] = 2.0
    drained.moved.append((web, ["web-1"], moment))
    draining.judge_drain(judges[1], drained)
    front = ServiceFrontend(web, service(), "10.96.0.7", 80, "http", "/")
    scaled = scaling.Scaled(
        scaler(80, 200), web, front, load=2.0, risen=moment, fallen=ObservedTransition(1.0, 1.5)
    )
    scaling._judge(judges[2], scaled, within)
    for judge in judges:
        line = Timeline.read(judge.timelines[0])
        assert judge.conclude()[0] is verdict
        assert [(d.limit, d.value, d.verdict) for d in line.objective] == [
            (120, (moment.lo, moment.hi), verdict)
        ]
        assert line.faults


def test_a_drain_that_did_not_end_is_no_good_one() -> None:
    """A pod is held by a budget, or does not end: the window was missed. What is left on purpose is told."""
    within, web = replace(traffic_thresholds.DEFAULTS["drain"], within=120), workload("web")
    mine, other = Hit("Pod", "web-1", "shop", "1"), Hit("Pod", "dns-1", "kube-system", "2")

    def judged(**seen: Any) -> Judge:
        seen = {"evicted": {mine: 2.0}, **seen}
        drained = draining.DrainResult(
            "node-1", within, Traffic(Cluster.__new__(Cluster), [], within), **seen
        )
        drained.moved.append((web, ["web-1"], ObservedTransition(3.0, 3.4)))
        judge = Judge()
        draining.judge_drain(judge, drained)
        return judge

    for seen, verdict, code in (
        (
            {"ended": {mine: ObservedTransition(2.0, 2.2), other: ObservedTransition(30.0, 30.2)}},
            Verdict.PASSED,
            "",
        ),
        ({"blocked": {other: "429 no budget"}}, Verdict.FAILED, "eviction-blocked"),
        ({"ended": {other: ObservedTransition(120.1, None)}}, Verdict.FAILED, "timeout:ended"),
        ({"ended": {other: ObservedTransition(119.9, 120.1)}}, Verdict.INCONCLUSIVE, ""),
        ({"left": [other]}, Verdict.PASSED, ""),
        ({"evicted": {other: 2.0}}, Verdict.NOT_EVALUATED, ""),  # web-1 had ended long ago
    ):
        judge = judged(**seen)
        assert judge.conclude()[0] is verdict
        assert detection.failures(judge) == ([("Pod kube-system/dns-1", code)] if code else [])
    assert [f.verdict for f in judged(left=[other]).findings] == [
        Verdict.PASSED,
        Verdict.NOT_EVALUATED,
    ]


def test_load_is_what_the_autoscaler_sees() -> None:
    """As a share of its target; one that goes by other metrics is not moved by requests."""
    assert list(scaling._utilization_ratios(scaler(80, 200))) == [2.5]
    assert list(scaling._utilization_ratios(scaler(80, None))) == []
    other = thing(
        "HorizontalPodAutoscaler",
        metrics=[{"type": "External", "external": {"metric": {"name": "queue"}}}],
    )
    assert scaling._cpu_targets(other) == {}


def test_a_controllers_own_pages_are_not_its_entrance() -> None:
    """Kong's chart exposes its manager with the labels of its proxy, and it comes first by name."""
    labels = {"app.kubernetes.io/name": "kong"}

    def exposed(name: str, port: int) -> dict[str, Any]:
        return {
            "metadata": {"name": name, "labels": labels},
            "spec": {"type": "NodePort", "ports": [{"port": port}]},
        }

    services = [exposed("kong-manager", 8002), exposed("kong-proxy", 80)]
    kind = {"spec": {"controller": "ingress-controllers.konghq.com/kong"}}
    chosen = ingress_controllers.find_by_labels(services, {}, kind)
    assert chosen is not None
    assert chosen["metadata"]["name"] == "kong-proxy"
