"""Trials without a cluster: what is asked, what is demanded, what a film of looks says."""

from __future__ import annotations

import threading
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError, WaitTimeout
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.faults.probes import traffic_thresholds
from pytest_k8sha.faults.probes.cluster_health.state_recorder import (
    ClusterState,
    PodState,
    StateRecorder,
    serving,
    trouble,
)
from pytest_k8sha.faults.probes.measurement import MIN_RECOVERY_WAIT as BESIDE
from pytest_k8sha.faults.probes.node_ports import EXCLUDE_FROM_LOAD_BALANCERS as NO_ENTRANCE
from pytest_k8sha.faults.probes.node_ports import TOPOLOGY_MODE as NEARBY
from pytest_k8sha.faults.probes.node_ports import entrance, node_port_service
from pytest_k8sha.faults.probes.outage import Fault, Outage
from pytest_k8sha.faults.probes.sample import Outcome, Sample
from pytest_k8sha.faults.probes.traffic import Traffic, fitting, leads_to_all, target
from pytest_k8sha.faults.probes.traffic_thresholds import TrialThreshold
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.workloads.model import Inventory, Workload
from pytest_k8sha.rules.workloads.networking import service_frontends
from pytest_k8sha.rules.workloads.networking.service_frontends import DEFAULT_RATE, ServiceFrontend
from pytest_k8sha.suites.availability.disruptions import rolling_update, rollouts
from tests.beside import meanwhile


def deployment(probe: dict[str, Any] | None = None) -> Workload:
    container: dict[str, Any] = {"name": "web", "ports": [{"name": "http", "containerPort": 8080}]}
    if probe:
        container["readinessProbe"] = {"httpGet": probe}
    labels = {"app": "web"}
    spec = {
        "replicas": 2,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
    }
    meta = {"name": "web", "namespace": "shop", "uid": "w"}
    return Workload({"kind": "Deployment", "metadata": meta, "spec": spec})


def service(notes: dict[str, str] | None = None, **spec: Any) -> dict[str, Any]:
    return {
        "metadata": {"name": "web", "namespace": "shop", "annotations": notes or {}},
        "spec": {
            "clusterIP": "10.96.0.7",
            "selector": {"app": "web"},
            "ports": [{"port": 80, "targetPort": "http"}],
        }
        | spec,
    }


def front(workload: Workload, one: dict[str, Any]) -> list[ServiceFrontend]:
    return service_frontends.fronts(Inventory(workloads=[workload], services=[one]))


def test_a_front_is_asked_as_its_pods_ask_to_be_asked() -> None:
    """The path of the readiness probe, where that probe asks the port that the Service leads to; else a connection."""
    (one,) = front(deployment({"path": "/readyz", "port": "http"}), service())
    assert one.url == "http://10.96.0.7:80/readyz"
    (one,) = front(deployment({"path": "/readyz", "port": 9000}), service())
    assert (one.url, one.scheme) == ("tcp://10.96.0.7:80", "tcp")
    (one,) = front(deployment({"port": 8080, "scheme": "HTTPS"}), service(clusterIP="fd00::7"))
    assert one.url == "https://[fd00::7]:80/"
    assert front(deployment(), service(clusterIP="None")) == []
    assert front(deployment(), service(selector={"app": "other"})) == []


def test_annotations_say_otherwise() -> None:
    """A path makes it HTTP; what cannot be meant counts as not given."""
    notes = {
        service_frontends.PATH: "/cart",
        service_frontends.RATE: "5",
        service_frontends.TIMEOUT: "10",
    }
    (one,) = front(deployment(), service(notes))
    assert (one.url, one.rate, one.timeout) == ("http://10.96.0.7:80/cart", 5.0, 10.0)
    (one,) = front(
        deployment(), service({service_frontends.RATE: "often", service_frontends.TIMEOUT: "-1"})
    )
    assert (one.rate, one.timeout) == (DEFAULT_RATE, service_frontends.DEFAULT_TIMEOUT)


def test_thresholds_are_read_strictly() -> None:
    """A trial's objective or its time; what cannot be meant is told with what is allowed."""
    found = traffic_thresholds.read(["kubelet: error_rate <= 0.1%", "drain within 5min"])
    assert found["kubelet"].objective_text == "error_rate <= 0.1%"
    assert found["drain"].within == 300
    assert found["drain"].source == "given by the user"
    for wrong, words in (
        ("drains: error_rate <= 1%", "did you mean 'drain'"),
        ("drain: error_rate <= 1", "no unit"),
        ("drain within 300", "with a unit"),
        ("drain within 0s", "with a unit"),
        ("drain", "the form TRIAL"),
    ):
        with pytest.raises(UsageError, match=words):
            traffic_thresholds.read([wrong])


def test_what_is_said_of_one_trial_adds_up() -> None:
    """Its objective and its time, in either order."""
    for overrides in (
        ["drain within 5min", "drain: longest <= 1s"],
        ["drain: longest <= 1s", "drain within 5min"],
    ):
        found = traffic_thresholds.read(overrides)["drain"]
        assert (found.objective_text, found.within) == ("longest <= 1s", 300.0)


def test_every_default_can_be_read() -> None:
    """Each has a source, and an objective that a probe of the default rate can judge."""
    for threshold in traffic_thresholds.DEFAULTS.values():
        assert threshold.source
        if threshold.objective_text:
            assert fitting(
                threshold.objective_text, DEFAULT_RATE, service_frontends.DEFAULT_TIMEOUT
            ) == (
                threshold.objective_text,
                [],
            )


def test_what_a_coarse_probe_cannot_judge_is_reported() -> None:
    """A request that may take ten seconds cannot show an outage of five; a share of errors it can. The check is then
    open, and says which rate or time-out would do."""
    assert fitting("error_rate <= 1%, longest <= 5s", 20, 10)[0] == "error_rate <= 1%"
    (one,) = front(deployment(), service())
    for objective_text, remedy in (
        ("longest <= 1s", "timeout=1 or less"),
        ("error_rate <= 5%, longest <= 500ms", "rate=40"),
    ):
        judge = Judge()
        judge.passed(one, "the rest was met")
        Traffic(
            Cluster.__new__(Cluster),
            [one],
            TrialThreshold(objective_text, 60.0, "given by the user"),
        ).judge(judge)
        verdict, why = judge.conclude()
        assert verdict is Verdict.INCONCLUSIVE
        assert remedy in why


def test_connections_do_not_show_that_no_request_was_lost() -> None:
    """A Service whose pods are not asked by HTTP: that all connections came about passes no share of errors, and one
    that did not is still an error."""
    (plain,), (asked,) = (
        front(deployment(), service()),
        front(deployment(), service({service_frontends.PATH: "/"})),
    )
    good = [Sample(k, k / 20, k / 20, k / 20 + 0.01, Outcome.OK) for k in range(100)]
    bad = [*good, Sample(100, 5.0, 5.0, 5.01, Outcome.REFUSED)]
    for one, samples, verdict in (
        (plain, good, Verdict.INCONCLUSIVE),
        (plain, bad, Verdict.FAILED),
        (asked, good, Verdict.PASSED),
    ):
        outage = Outage(samples, unseen=target(one).unseen)
        assert outage.verdict("error_rate <= 0%") is verdict
    assert Outage(good, unseen=target(plain).unseen).verdict("longest <= 5s") is Verdict.PASSED
    assert service_frontends.PATH in target(plain).unseen


@pytest.mark.parametrize("name", ["kill", "ingress", "sessions"])
def test_each_second_request_that_fails_is_detected(name: str) -> None:
    """One of two pods starts for 40 s and is asked all that time: no outage lasts, and the demand is missed."""

    def seen(until: float) -> Outage:
        samples = [
            Sample(
                k,
                k / 20,
                k / 20,
                k / 20 + 0.01,
                Outcome.REFUSED if k % 2 and 5 < k / 20 < until else Outcome.OK,
            )
            for k in range(1200)
        ]
        return Outage(samples, [Fault("a container is killed", 5.0, 5.1)])

    objective_text = traffic_thresholds.DEFAULTS[name].objective_text
    assert seen(45.0).longest.hi < 1
    assert seen(45.0).verdict(objective_text) is Verdict.FAILED
    assert seen(9.0).verdict(objective_text) is Verdict.PASSED


class Wavering:
    """A probe whose last request was lost while another front was waited for; it is steady from the second wait on."""

    faults = (Fault("a zone is lost", 0.0, 0.0),)

    def __init__(self) -> None:
        self.waits = 0

    def await_recovery(self, _: float) -> None:
        self.waits += 1

    def outage(self) -> Outage:
        lost = Sample(0, 1.0, 1.0, 1.2, Outcome.TIMEOUT)
        well = [Sample(k, 1.0 + k, 1.0 + k, 1.1 + k, Outcome.OK) for k in range(1, 8)]
        return Outage([lost, *(well if self.waits > 1 else [])], self.faults)


def test_traffic_ends_when_all_fronts_are_steady_at_once() -> None:
    """One that loses a request while another is waited for is waited for again: its last outage has an end."""
    traffic, probe = Traffic(Cluster.__new__(Cluster), [], TrialThreshold("", 1.0, "")), Wavering()
    one: Any = (None, probe)
    traffic.probes.append(one)
    traffic.settle()
    assert probe.waits == 2


class Down:
    """A probe of a front that never comes back; it notes how long it was waited for."""

    faults = ()

    def __init__(self) -> None:
        self.waits: list[float] = []

    def await_recovery(self, timeout: float) -> None:
        self.waits.append(timeout)
        clock.pause(timeout)
        raise WaitTimeout("steady", waited=timeout, attempts=1, last="")


@pytest.mark.usefixtures("fake_clock")
def test_fronts_that_are_down_are_waited_for_together() -> None:
    """While the first is waited for, the others have the same time to come back, and each is looked at for a while."""
    traffic, probes = (
        Traffic(Cluster.__new__(Cluster), [], TrialThreshold("", 1.0, "")),
        [Down(), Down()],
    )
    for probe in probes:
        one: Any = (None, probe)
        traffic.probes.append(one)
    traffic.settle(60.0)
    assert [len(probe.waits) for probe in probes] == [1, 1]
    assert probes[1].waits == [BESIDE]


@pytest.mark.parametrize(
    ("objective_text", "served", "verdicts"),
    [
        (traffic_thresholds.NO_ERRORS, ["web"], [Verdict.NOT_EVALUATED]),
        (traffic_thresholds.NO_ERRORS, [], [Verdict.INCONCLUSIVE] * 2),
        ("", [], []),
    ],
)
def test_services_that_cannot_be_probed_are_listed(
    objective_text: str, served: list[str], verdicts: list[Verdict]
) -> None:
    """Beside others who were, they are none of the subjects; where nobody was, what they felt is open, unless nothing
    is demanded for them."""
    web, worker = (
        Workload({"kind": "Deployment", "metadata": {"name": name, "namespace": "shop"}})
        for name in ("web", "worker")
    )
    fronts_ = [
        ServiceFrontend(one, service(), "10.96.0.7", 80, "http", "/")
        for one in (web, worker)
        if one.name in served
    ]
    judge = Judge()
    Traffic(
        Cluster.__new__(Cluster), fronts_, TrialThreshold(objective_text, 60.0, "")
    ).judge_unasked(judge, [web, worker])
    assert [finding.verdict for finding in judge.findings] == verdicts


def test_the_twin_of_a_service_leads_where_it_does() -> None:
    """To the same pods and port, and keeps a client as the Service does; the rest is its own."""
    sticky = {"clientIP": {"timeoutSeconds": 60}}
    spec = service(sessionAffinity="ClientIP", sessionAffinityConfig=sticky, type="ClusterIP")[
        "spec"
    ]
    port = {"name": "http", "port": 80, "targetPort": "http", "appProtocol": "http"}
    assert node_port_service(spec, port) == {
        "type": "NodePort",
        "selector": {"app": "web"},
        "sessionAffinity": "ClientIP",
        "sessionAffinityConfig": sticky,
        "ports": [{"name": "http", "port": 80, "targetPort": "http"}],
    }


def pod(uid: str, *, ready: bool = True, leaving: bool = False, node: str = "a") -> PodState:
    return PodState(uid, "shop", uid, node, {"app": "web"}, ready, leaving, 0, "", "")


def recorded(looks: list[tuple[float, float, list[PodState]]]) -> StateRecorder:
    made = StateRecorder.__new__(StateRecorder)
    made._states = [
        ClusterState(asked, answered, {p.uid: p for p in pods}, {}, {}, {})
        for asked, answered, pods in looks
    ]
    return made


def test_a_moment_has_bounds() -> None:
    """It came after the last look that was begun and did not see it, and by the end of the first that did."""
    seen = recorded([(0, 0.2, [pod("1")]), (1, 1.3, []), (2, 2.1, [pod("2")]), (3, 3.1, [])])
    there = seen.moment(lambda frame: "2" in frame.pods, since=0.5)
    assert (there.lo, there.hi) == (0.5, 1.6)
    never = seen.moment(lambda frame: "3" in frame.pods, since=0.0)
    assert (never.lo, never.hi) == (3, None)
    assert seen.least(deployment(), since=0.0) == 0
    assert seen.least(deployment(), since=4.0) is None


def test_a_wait_in_vain_is_covered_by_looks() -> None:
    """What has not come in its time is known not to have come in all of it, so that it fails and is not left open."""
    seen = recorded([])

    def look(over: threading.Event) -> None:
        while not over.wait(0.02):
            seen._states.append(ClusterState(clock.now(), clock.now(), {}, {}, {}, {}))

    with meanwhile(look):
        eventually(lambda: seen.frames, what="a first look", interval=0.01)
        begun = clock.now()
        assert not seen.until(lambda frame: bool(frame.pods), timeout=0.05, what="a pod is there")
        assert seen.moment(lambda frame: bool(frame.pods), since=begun).lo > 0.05


@given(
    st.floats(0.05, 5),
    st.lists(st.tuples(st.floats(0.01, 1), st.floats(0, 0.5)), min_size=3, max_size=20),
)
def test_the_bounds_hold_the_truth(truth: float, looks: list[tuple[float, float]]) -> None:
    """Whenever looks are made and however long they take: what was so from a moment on is found around that moment.
    A look sees what is so at some time between its question and its answer."""
    frames, clock = [], 0.0
    for wait, takes in looks:
        asked, answered = clock + wait, clock + wait + takes
        at = asked + takes / 2
        frames.append((asked, answered, [pod("1")] if at >= truth else []))
        clock = answered
    found = recorded(frames).moment(lambda frame: "1" in frame.pods, since=0.0)
    assert found.lo <= truth
    assert found.hi is None or found.hi >= truth


def test_ready_means_ready_and_staying() -> None:
    """A pod on its way out does not count, nor does one of another workload."""
    frame = ClusterState(
        0,
        0,
        {p.uid: p for p in (pod("1"), pod("2", leaving=True), pod("3", ready=False))},
        {},
        {},
        {},
    )
    assert [p.uid for p in frame.ready(deployment())] == ["1"]


def test_endpoints_that_say_nothing_are_ready() -> None:
    """The API: a condition that is not told counts as true; one without a pod is nobody that could be named."""
    endpoints = [
        {"targetRef": {"uid": "1"}, "conditions": {}},
        {"targetRef": {"uid": "2"}, "conditions": {"ready": False}},
        {"conditions": {"ready": True}},
    ]
    meta = {"namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}}
    assert serving([{"metadata": meta, "endpoints": endpoints}]) == {
        ("shop", "web"): frozenset({"1"})
    }


PREPARED = {"state": {"waiting": {"reason": "PodInitializing"}}}


def test_why_a_pod_does_not_run() -> None:
    """The kubelet's word, else the scheduler's; a container that is being made is no trouble."""
    pulling = {
        "status": {
            "containerStatuses": [
                {"state": {"waiting": {"reason": "ErrImagePull", "message": "no"}}}
            ]
        }
    }
    assert trouble(pulling) == "ErrImagePull: no"
    initial = {
        "initContainerStatuses": pulling["status"]["containerStatuses"],
        "containerStatuses": [PREPARED],
    }
    assert trouble({"status": initial}) == "ErrImagePull: no"
    making = {
        "status": {"containerStatuses": [{"state": {"waiting": {"reason": "ContainerCreating"}}}]}
    }
    assert trouble(making) == ""
    condition = {
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": "no room",
    }
    assert trouble({"status": {"conditions": [condition]}}) == "Unschedulable: no room"


def test_pods_nearby_are_not_asked_for_all() -> None:
    """A node port that leads to its own node's or zone's pods alone is not asked: those may be spared by the trial. The
    twin shows users what the Service shows them, pods that are not ready included."""
    assert leads_to_all(service())
    assert not leads_to_all(service(externalTrafficPolicy="Local"))
    assert not leads_to_all(service(trafficDistribution="PreferClose"))
    assert not leads_to_all(service({NEARBY: "Auto"}))
    one = service(publishNotReadyAddresses=True, externalTrafficPolicy="Local")
    made = node_port_service(one["spec"], one["spec"]["ports"][0])
    assert made["publishNotReadyAddresses"]
    assert "externalTrafficPolicy" not in made


def test_users_come_in_where_load_balancers_lead_them() -> None:
    """A control plane is the entrance where no other node is ready, or all others are to be left alone."""

    def node(name: str, labels: dict[str, str], ready: str = "True") -> dict[str, Any]:
        status = {
            "conditions": [{"type": "Ready", "status": ready}],
            "addresses": [
                {"type": "Hostname", "address": name},
                {"type": "InternalIP", "address": f"ip-{name}"},
            ],
        }
        return {"metadata": {"name": name, "labels": labels}, "status": status}

    nodes = [
        node("master", {NO_ENTRANCE: ""}),
        node("lost", {}, "Unknown"),
        node("one", {}),
        node("two", {}),
    ]
    assert entrance(nodes) == "ip-one"
    assert entrance(nodes, ["one"]) == "ip-two"
    assert entrance(nodes, ["one", "two"]) == "ip-master"
    assert entrance(nodes, ["master", "one", "two"]) is None


def rolled(**status: int) -> dict[str, Any]:
    """A Deployment of two replicas whose third template the controller has seen."""
    spec = {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"spec": {"containers": []}},
    }
    meta = {"name": "web", "namespace": "shop", "generation": 3}
    seen = {
        "observedGeneration": 3,
        "replicas": 2,
        "updatedReplicas": 2,
        "readyReplicas": 2,
        "availableReplicas": 2,
        **status,
    }
    return {"kind": "Deployment", "metadata": meta, "spec": spec, "status": seen}


def test_an_update_is_over_when_nothing_old_is_left() -> None:
    """An old template, an old replica, one that is not ready and one that still stops: each keeps it going."""
    pod = PodState(
        "old",
        "shop",
        "web-1",
        "n1",
        {"app": "web"},
        ready=True,
        leaving=True,
        restarts=0,
        address="",
        trouble="",
    )
    gone = ClusterState(5.0, 5.1, {}, {}, {}, {})
    stops = ClusterState(5.0, 5.1, {"old": pod}, {}, {}, {})
    one = rollouts.Rollout(Workload(rolled()), began=4.0, old=frozenset({"old"}))
    left = rollouts._incomplete_reason
    assert left(rolled(), one, gone) == ""
    assert left(rolled(), one, stops) == "old pods are still stopping"
    early = ClusterState(3.9, 4.2, {}, {}, {}, {})
    assert left(rolled(), one, early) == "old pods are still stopping", (
        "a look from before the update proves nothing"
    )
    assert "not seen" in left(rolled(observedGeneration=2), one, gone)
    for status in ({"updatedReplicas": 1}, {"availableReplicas": 1}, {"replicas": 3}):
        assert "replicas updated" in left(rolled(**status), one, gone)


def test_what_no_update_reaches_is_left_out() -> None:
    """A paused Deployment and a StatefulSet that waits to be told would only look stuck."""
    paused, waiting, automatic = rolled(), rolled(), rolled()
    paused["spec"]["paused"] = True
    waiting["kind"], waiting["spec"]["updateStrategy"] = "StatefulSet", {"type": "OnDelete"}
    assert [
        bool(rolling_update.update_obstacle(Workload(o))) for o in (paused, waiting, automatic)
    ] == [
        True,
        True,
        False,
    ]
