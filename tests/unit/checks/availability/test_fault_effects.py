"""What a trial passes was really tried: the pod that answers was lost, the eviction came, the Service was touched."""

from __future__ import annotations

import threading
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Self

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.disruptions import (
    draining,
    node_loss,
    pod_loss,
    replica_loss,
    scaling,
    zones,
)
from pytest_k8sha.checks.availability.disruptions.lost_nodes import AffectedWorkload
from pytest_k8sha.checks.availability.networking import cluster_dns, sessions
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import NotEvaluated, TransportError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults import faults, out_of_service
from pytest_k8sha.experiments.faults.engine import Plan
from pytest_k8sha.experiments.faults.engine import Target as Hit
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.faults.trial import Trial, trial
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
    ClusterState,
    PodState,
    StateRecorder,
)
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.models.routes.service_frontends import ServiceFrontend
from tests import detection
from tests.unit.workload_sample import inventory, nodes, pods, service, thing, workload

if TYPE_CHECKING:
    from collections.abc import Iterator

    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

THRESHOLD = traffic_thresholds.DEFAULTS["kubelet"]


class Probed(Source):
    """A probe that notes the calls of its methods. ``said`` is the instance that answers it."""

    def __init__(self, said: str = "") -> None:
        super().__init__(
            "web", list, rate=20, timeout=2, objective=Objective.parse("error_rate <= 0%")
        )
        self.log: list[str] = []
        self.said = said

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None: ...

    def samples(self) -> list[Any]:
        return [SimpleNamespace(ok=True, instance=self.said, done=1.0)]

    def steady_until(self, _: float) -> float:
        return clock.now()

    def halt(self) -> None:
        if not self.is_halted:
            self.log.append("halted")
        super().halt()

    def judge(self, judge: Judge, subject: object, **_: Any) -> None:
        judge.passed(subject, "nothing was felt")
        judge.timelines.append({})


class Removal:
    """An experiment on ``there``, the pods of a Service: a pod that is taken comes back under another name, if at
    all."""

    there: list[dict[str, Any]]
    back: bool
    log: list[str]

    def __init__(self, _: Any, wanted: ExperimentSpec, *__: Any, **___: Any) -> None:
        self.spec = wanted
        self._names = wanted.spec.pods.names if wanted.spec.pods else ()

    @contextmanager
    def judged(self, _: Judge) -> Iterator[Any]:
        hit = [p for p in self.there if f"shop/{p['metadata']['name']}" in self._names]
        self.report = SimpleNamespace(
            injected=(0.0, 0.0), targets=[SimpleNamespace(uid=p["metadata"]["uid"]) for p in hit]
        )
        for pod in hit:
            self.log.append(pod["metadata"]["name"])
            self.there.remove(pod)
            if self.back:
                self.there.append(standing(f"{pod['metadata']['name']}-new"))
        yield self
        self.log.append("recovered")

    def hold(self, _: float) -> None:
        self.log.append("held")


def standing(name: str) -> dict[str, Any]:
    (pod,) = pods(workload(), "node-1")
    pod["metadata"] |= {"name": name, "uid": name}
    return pod


@pytest.mark.parametrize(
    ("count", "back", "taken", "verdicts"),
    [
        (2, True, ["web-0", "web-1"], [Verdict.PASSED, Verdict.PASSED]),
        (4, True, ["web-0", "web-1", "web-2"], [Verdict.NOT_EVALUATED, *[Verdict.PASSED] * 3]),
        (2, False, ["web-0"], [Verdict.PASSED, Verdict.INCONCLUSIVE]),
    ],
)
def test_each_pod_behind_a_service_has_its_turn(
    count: int,
    back: bool,
    taken: list[str],
    verdicts: list[Verdict],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Whichever of them answers is lost. Those beyond the third are told, and no pod is taken before the last one is
    there again."""
    monkeypatch.setattr(
        Removal, "there", [standing(f"web-{n}") for n in range(count)], raising=False
    )
    monkeypatch.setattr(Removal, "back", back, raising=False)
    monkeypatch.setattr(Removal, "log", [], raising=False)
    monkeypatch.setattr(faults, "Experiment", Removal)
    monkeypatch.setattr(replica_loss, "probing", lambda *_, **__: Probed())
    resource = SimpleNamespace(list=lambda *_, **__: list(Removal.there))
    cluster: Any = SimpleNamespace(
        resource=lambda *_: resource, guard=SimpleNamespace(journal=None)
    )
    asked = replica_loss.ServiceProbe(
        "Ingress shop/web", service(), Target("http://127.0.0.1:1/"), 10.0, 5.0
    )
    judge = Judge()
    threshold = traffic_thresholds.TrialThreshold("longest <= 5s", 0.1, "a test")
    replica_loss.lose_replicas(
        cluster, judge, [asked], threshold, replica_loss.ReplicaFault("ingress", "kill")
    )
    assert [name for name in Removal.log if name.startswith("web")] == taken
    assert [f.verdict for f in judge.findings] == verdicts


@pytest.mark.parametrize(("version", "cloud"), [("v1.33.2-gke.1240000", True), ("v1.33.2", False)])
def test_cloud_dns_needs_no_pod(version: str, cloud: bool) -> None:
    """New Autopilot clusters of GKE have no pod behind kube-dns
    (https://cloud.google.com/kubernetes-engine/docs/concepts/service-discovery); elsewhere that is an outage."""
    objects: dict[str, list[Any]] = {"Service": [service()], "Node": nodes(), "Pod": []}
    cluster: Any = SimpleNamespace(
        capabilities=SimpleNamespace(version=version),
        snapshot=SimpleNamespace(
            current=lambda _, kind: objects[kind],
            derived=lambda *_, **__: SimpleNamespace(workloads=[]),
        ),
        resource=lambda _, kind: SimpleNamespace(list=lambda *_, **__: objects[kind]),
    )
    judge = Judge()
    with pytest.raises(NotEvaluated, match="Cloud DNS") if cloud else nullcontext():
        cluster_dns.judge_places(cluster, judge)
    assert cloud or judge.conclude()[0] is Verdict.FAILED


def test_dns_pods_with_other_labels_are_found_through_the_service() -> None:
    """A server that has replaced kube-dns behind its Service is no outage."""
    replacement = pods(workload("coredns"), "node-0", "node-1")
    by_labels = {cluster_dns.LABEL: [], "app=coredns": replacement}
    listers = {
        "Service": lambda *_, **__: [service("kube-dns", app="coredns")],
        "Pod": lambda _, labels: by_labels[labels],
    }
    cluster: Any = SimpleNamespace(
        capabilities=SimpleNamespace(version="v1.33.2"),
        snapshot=SimpleNamespace(current=lambda *_: nodes()),
        resource=lambda _, kind: SimpleNamespace(list=listers[kind]),
    )

    assert cluster_dns.find(cluster).pods == replacement


def test_questions_end_before_the_name_server_is_whole_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The time in which nothing is missing any more thins no errors out."""
    probe = Probed()
    monkeypatch.setattr(Removal, "there", [standing("dns")], raising=False)
    monkeypatch.setattr(Removal, "back", True, raising=False)
    monkeypatch.setattr(Removal, "log", probe.log, raising=False)
    monkeypatch.setattr(faults, "Experiment", Removal)
    monkeypatch.setattr(
        cluster_dns, "find", lambda _: cluster_dns.NameServer(service(), [standing("dns")])
    )
    monkeypatch.setattr(cluster_dns, "dns_probe", lambda *_: nullcontext(probe))
    cluster_dns.check_pod_loss(Cluster.__new__(Cluster), traffic_thresholds.DEFAULTS, Judge())
    assert probe.log == ["held", "halted", "recovered"]


def seen(name: str, node: str, *, leaving: bool = False, uid: str = "") -> PodState:
    owner = workload(name.partition("-")[0]).uid
    return PodState(uid or name, "shop", name, node, owner, True, leaving, 0, "", "")


def recorded(*looks: tuple[float, list[PodState]]) -> StateRecorder:
    made = StateRecorder.__new__(StateRecorder)
    made._states = [
        ClusterState(at, at + 0.1, {p.uid: p for p in there}, {}) for at, there in looks
    ]
    return made


@pytest.mark.parametrize(
    ("evicted", "tolerated", "verdict", "says"),
    [
        (20.0, 2.0, Verdict.PASSED, "one pod per name"),
        (81.0, 300.0, Verdict.INCONCLUSIVE, "'kubelet within 450s'"),  # by the declaration
        (79.0, 30.0, Verdict.INCONCLUSIVE, "5 s before"),
        (81.0, None, Verdict.INCONCLUSIVE, "for ever"),
    ],
)
def test_a_name_waits_only_after_an_eviction(
    evicted: float, tolerated: float | None, verdict: Verdict, says: str
) -> None:
    """The declaration itself evicts: a pod that stayed until then gave its controller no cause for a second one."""
    ledger = workload("ledger", kind="StatefulSet")
    first, second = seen("ledger-0", "node-1"), seen("ledger-0", "node-2", uid="second")
    looks = [
        (float(at), [seen("ledger-0", "node-1", leaving=at >= evicted)]) for at in range(1, 85)
    ]
    there = node_loss.NodeLossResult(
        "node-1",
        THRESHOLD,
        Trial(),
        recorded(*looks, (85.0, [second])),
    )
    there.shares, there.declared = (
        [AffectedWorkload(ledger, ["node-1"], [replace(first, tolerated=tolerated)])],
        80.0,
    )
    judge = Judge()
    node_loss.check_pod_identity(there, judge)
    assert judge.conclude()[0] is verdict, judge.findings
    assert says in judge.findings[0].seen


@pytest.mark.parametrize(("until", "verdict"), [(79, Verdict.PASSED), (40, Verdict.INCONCLUSIVE)])
def test_a_name_is_watched_until_the_declaration(until: int, verdict: Verdict) -> None:
    """While the API does not answer it is unknown whether there is a second pod of the name."""
    ledger = workload("ledger", kind="StatefulSet")
    first, second = seen("ledger-0", "node-1"), seen("ledger-0", "node-2", uid="second")
    looks = [
        (float(at), [seen("ledger-0", "node-1", leaving=at >= 20)]) for at in range(1, until + 1)
    ]
    there = node_loss.NodeLossResult(
        "node-1",
        THRESHOLD,
        Trial(),
        recorded(*looks, (85.0, [second])),
    )
    there.shares, there.declared = [AffectedWorkload(ledger, ["node-1"], [first])], 80.0
    judge = Judge()
    node_loss.check_pod_identity(there, judge)
    assert judge.conclude()[0] is verdict, judge.findings


def test_a_second_pod_of_a_name_is_a_breach_however_late() -> None:
    """Also where the first was evicted only just before the declaration."""
    ledger = workload("ledger", kind="StatefulSet")
    first, second = seen("ledger-0", "node-1"), seen("ledger-0", "node-2", uid="second")
    there = node_loss.NodeLossResult(
        "node-1",
        THRESHOLD,
        Trial(),
        recorded((1.0, [first]), (78.0, [second])),
    )
    there.shares, there.declared = [AffectedWorkload(ledger, ["node-1"], [first])], 80.0
    judge = Judge()
    node_loss.check_pod_identity(there, judge)
    assert detection.failures(judge) == [("StatefulSet shop/ledger", "duplicate-pod")]


def test_a_declaration_whose_answer_was_lost_is_taken_back() -> None:
    """The node may have its taint, and then takes no pod for the checks that follow."""
    spec: dict[str, Any] = {"taints": [{"key": "dedicated"}]}

    def patch(_: str, change: dict[str, Any]) -> None:
        spec.update(change["spec"])
        if out_of_service.TAINT in spec["taints"]:
            raise TransportError(
                "timeout", method="PATCH", path="/api/v1/nodes/node-1", cause="no answer"
            )

    def find(_: str) -> dict[str, Any]:
        return {"metadata": {"resourceVersion": "1"}, "spec": dict(spec)}

    cluster: Any = SimpleNamespace(
        resource=lambda *_: SimpleNamespace(find=find, patch=patch),
        guard=SimpleNamespace(journal=None),
        journal=None,
    )
    with out_of_service.tainted(cluster, "node-1"):
        assert out_of_service.TAINT in spec["taints"]
    assert spec == {"taints": [{"key": "dedicated"}]}


def unaffected_trial(_: Any, frontends: Any, *__: Any, **___: Any) -> Any:
    """A trial whose clients see no failure."""
    return trial([(front, Probed()) for front in frontends])


class RecordedStates(StateRecorder):
    """A film of one look: ``web`` has a pod on each worker, ``api`` one on the control plane."""

    def __init__(self, _: Any) -> None:
        there = [
            seen("web-1", "node-1"),
            seen("web-2", "node-2"),
            seen("api-0", "node-0"),
        ]
        self._states = recorded((0.0, there))._states

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None: ...

    def until(self, *_: object, **__: object) -> bool:
        return True


class Fault:
    """An experiment that changes nothing."""

    report = SimpleNamespace(injected=(0.0, 0.0))

    def __init__(self, *_: Any) -> None: ...

    def running(self, *_: Any) -> Any:
        return nullcontext(self)

    def hold(self, _: float) -> None: ...

    judged = running


def of_drain(cluster: Any, judge: Judge, found: Any, threshold: Any) -> None:
    draining.check_evictions(draining.drain(cluster, found, threshold), judge)


def of_kubelet(cluster: Any, judge: Judge, found: Any, threshold: Any) -> None:
    node_loss.check_kubelet_loss(
        without_kubelet=node_loss.kubelet(cluster, found, threshold), judge=judge
    )


@pytest.mark.parametrize("check", [of_drain, of_kubelet, zones.lose])
def test_a_service_that_lost_no_pod_is_not_judged(
    check: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A Service whose pods were elsewhere felt nothing, which says nothing of it. Where that holds for all, nothing is
    passed."""
    engine = SimpleNamespace(
        blocked={}, blockages={}, evicted={Hit("Pod", "web-1", "shop", "web-1"): 1.0}, left=[]
    )
    monkeypatch.setattr(draining, "NodesEngine", lambda *_, **__: engine)
    for module in (draining, node_loss, zones):
        monkeypatch.setattr(module, "service_trial", unaffected_trial)
        monkeypatch.setattr(module, "StateRecorder", RecordedStates)
    monkeypatch.setattr(faults, "Experiment", Fault)
    three = nodes(3, zones=1)
    three[0]["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = ""
    web, api = (workload(name, selector={"matchLabels": {"app": name}}) for name in ("web", "api"))
    placed = [*pods(web, "node-1", "node-2"), *pods(api, "node-0")]
    for pod in placed:
        pod["metadata"]["uid"] = pod["metadata"]["name"]
    doors = [service(clusterIP="10.96.0.7"), service("api", "api", clusterIP="10.96.0.8")]
    verdicts = {}
    for every in ((web, api), (api,)):
        judge = Judge()
        check(
            Cluster.__new__(Cluster),
            judge,
            inventory(*every, nodes=three, pods=placed, services=doors),
            THRESHOLD,
        )
        verdicts |= {
            f.subject: f.verdict for f in judge.findings if f.subject.startswith("Service")
        }
    assert verdicts == {
        "Service shop/web": Verdict.PASSED,
        "Service shop/api": Verdict.NOT_EVALUATED,
    }
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED


@pytest.mark.parametrize(
    ("endpoints", "verdict"), [({"web-2"}, Verdict.PASSED), (set(), Verdict.INCONCLUSIVE)]
)
def test_answers_of_a_service_without_ready_endpoints_do_not_pass(endpoints, verdict, monkeypatch):
    """A load balancer that still uses the old endpoints hides the outage that follows."""
    recorder = RecordedStates(None)
    recorder.last.serving["shop", "web"] = frozenset(endpoints)
    monkeypatch.setattr(node_loss, "service_trial", unaffected_trial)
    monkeypatch.setattr(node_loss, "StateRecorder", lambda _: recorder)
    monkeypatch.setattr(faults, "Experiment", Fault)
    web = workload(selector={"matchLabels": {"app": "web"}})
    objects = inventory(
        web, nodes=nodes(3), pods=pods(web, "node-1"), services=[service(clusterIP="10.96.0.7")]
    )
    objects.pods[0]["metadata"]["uid"] = "web-1"
    loss = node_loss.kubelet(Cluster.__new__(Cluster), objects, THRESHOLD, node="node-1")
    node_loss.check_kubelet_loss(without_kubelet=loss, judge=(judge := Judge()))
    assert judge.conclude()[0] is verdict


@pytest.mark.parametrize(("said", "taken"), [("web-2", "web-2"), ("10.0.0.9", "web-1")])
def test_the_pod_that_answers_a_kept_client_is_taken(said: str, taken: str) -> None:
    """By the name that its answers give; where they tell none, that nothing was felt proves nothing."""
    web = workload(selector={"matchLabels": {"app": "web"}})
    door = ServiceFrontend(web, service(sessionAffinity="ClientIP"), "10.96.0.7", 80, "http", "/")
    run = Trial()
    run.clients.append((door, Probed(said)))
    one, judge = pod_loss.PodTarget(web, "web-1"), Judge()
    frame = recorded((0.0, [seen("web-1", "node-1"), seen("web-2", "node-2")])).last
    pod_loss._target_affine_pod(judge, run, frame, [one])
    assert one.name == taken
    assert [f.verdict for f in judge.findings] == ([] if said == taken else [Verdict.INCONCLUSIVE])


@pytest.mark.parametrize(
    ("strangers", "away", "verdict"),
    [
        ([], False, Verdict.PASSED),
        ([4, 6], False, Verdict.FAILED),
        ([2, 6], True, Verdict.FAILED),
        ([6], True, Verdict.INCONCLUSIVE),
        ([], True, Verdict.PASSED),
    ],
)
def test_a_client_may_leave_a_pod_that_is_not_ready(
    strangers: list[int], away: bool, verdict: Verdict
) -> None:
    """Only who went elsewhere while its pod was ready was not kept. ``away``: the pod is not ready from 5 s on."""
    web = workload(selector={"matchLabels": {"app": "web"}})
    home, other = seen("web-1", "node-1"), seen("web-2", "node-2")
    looks = recorded(
        *((float(at), [other] if away and at >= 5 else [home, other]) for at in range(1, 10))
    )
    who = ["web-2" if at in strangers or at > 9 else "web-1" for at in range(15)]
    samples = [
        Sample(at, float(at), float(at), at + 0.1, RequestOutcome.OK, instance=who[at])
        for at in range(1, 15)
    ]
    probe: Any = SimpleNamespace(samples=lambda: samples)
    seat = sessions.ClientSession(
        ServiceFrontend(web, service(), "10.96.0.7", 80, "http", "/"),
        probe,
        "web-1",
        "web-1",
        ["web-2"],
    )
    judge = Judge()
    sessions._judge_session(judge, looks, seat, Interval(9.5, 9.6))
    assert judge.conclude()[0] is verdict, judge.findings


def test_an_autoscaler_may_miss_its_metrics_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """An old one says of its last look alone whether it had them: it is asked again before it is called idle."""
    web, statuses = workload(replicas=1), ["False", "False", "True"]

    def scaler() -> Any:
        active = {
            "type": "ScalingActive",
            "status": statuses.pop(0) if len(statuses) > 1 else statuses[0],
            "reason": "no metrics",
        }
        target = {"type": "Utilization", "averageUtilization": 80}
        found = thing(
            "HorizontalPodAutoscaler",
            scaleTargetRef={"kind": "Deployment", "name": "web"},
            maxReplicas=2,
            metrics=[{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
        )
        found["metadata"]["creationTimestamp"] = "2025-01-01T00:00:00Z"
        found["status"] = {"conditions": [{**active, "message": "the server did not answer"}]}
        return found

    resources = {"HorizontalPodAutoscaler": scaler, "Deployment": lambda: web.obj}
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(get=lambda *_: resources[kind]()),
    )
    idle: list[str] = []
    monkeypatch.setattr(scaling, "_POLL_INTERVAL", 0.01)
    monkeypatch.setattr(scaling, "_can_scale_up", lambda _, one: idle.append(one.inactive))
    found = inventory(web, services=[service(clusterIP="10.96.0.7")], autoscalers=[scaler()])
    scaling.check_autoscaling(cluster, found, {"scale": THRESHOLD}, Judge())
    assert idle == [""]


def test_containers_are_lost_at_the_same_time() -> None:
    """Each takes its time: one by one, the first would be back before the last is away."""
    both = threading.Barrier(2, timeout=30)
    cluster: Any = SimpleNamespace(
        faults=SimpleNamespace(kill_container=lambda *_: both.wait()),
        capabilities=SimpleNamespace(missing=lambda _: []),
    )
    engine = PodsEngine(cluster)
    hit = [Hit("Pod", name, "shop", name) for name in ("web-1", "web-2")]
    status = {"containerStatuses": [{"name": "web", "containerID": "containerd://1"}]}
    spec = {"nodeName": "node-1", "containers": [{"name": "web"}]}
    engine._pods = {one.uid: {"spec": spec, "status": status} for one in hit}
    wanted = experiment_spec("kill", "container-kill", pods={"namespaces": ["shop"]})
    engine.inject(Plan(wanted, tuple(hit)))
    assert not both.broken
