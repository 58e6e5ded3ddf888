"""Traffic trials without a cluster: probe targets, thresholds, and the recorded states of the cluster."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.availability.disruptions import rolling_update, rollouts
from pytest_k8sha.checks.availability.disruptions.services import (
    fitting,
    judge_services,
    judge_unserved,
    target,
)
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.trial import Trial
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
    ClusterState,
    PodState,
    StateRecorder,
    look,
    serving,
    trouble,
)
from pytest_k8sha.experiments.probes.node_ports import (
    EXCLUDE_FROM_LOAD_BALANCERS,
    TOPOLOGY_MODE,
    entrance,
    leads_to_all,
    node_port_service,
)
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
from pytest_k8sha.models.routes import service_frontends
from pytest_k8sha.models.routes.service_frontends import DEFAULT_RATE, ServiceFrontend
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.beside import meanwhile

LABELS = {"app": "web"}


def deployment(readiness_probe=None):
    container = {"name": "web", "ports": [{"name": "http", "containerPort": 8080}]}
    if readiness_probe:
        container["readinessProbe"] = {"httpGet": readiness_probe}

    template = {"metadata": {"labels": LABELS}, "spec": {"containers": [container]}}
    spec = {"replicas": 2, "selector": {"matchLabels": LABELS}, "template": template}
    metadata = {"name": "web", "namespace": "shop", "uid": "w"}
    return Workload({"kind": "Deployment", "metadata": metadata, "spec": spec})


def service(annotations=None, **spec):
    metadata = {"name": "web", "namespace": "shop", "annotations": annotations or {}}
    ports = [{"port": 80, "targetPort": "http"}]
    return {
        "metadata": metadata,
        "spec": {"clusterIP": "10.96.0.7", "selector": LABELS, "ports": ports, **spec},
    }


def frontends_of(manifest, readiness_probe=None):
    inventory = Inventory(workloads=[deployment(readiness_probe)], services=[manifest])
    return service_frontends.fronts(inventory)


def trial_of(frontends):
    """Returns a trial whose probes have no objective of their own."""
    run = Trial()
    run.clients += [(frontend, SimpleNamespace(objective=None)) for frontend in frontends]
    return run


def threshold_of(objective):
    return TrialThreshold(objective, 60.0, "given by the user")


def samples(count, refused=()):
    """Returns 20 samples a second; ``refused`` has the numbers of those that fail."""
    result = []
    for number in range(count):
        sent = number / 20
        outcome = RequestOutcome.REFUSED if number in refused else RequestOutcome.OK
        result.append(Sample(number, sent, sent, sent + 0.01, outcome))
    return result


class TestProbeTarget:
    def test_uses_the_path_of_the_readiness_probe(self):
        (frontend,) = frontends_of(service(), {"path": "/readyz", "port": "http"})

        assert frontend.url == "http://10.96.0.7:80/readyz"

    def test_uses_tcp_if_the_readiness_probe_has_another_port(self):
        (frontend,) = frontends_of(service(), {"path": "/readyz", "port": 9000})

        assert frontend.url == "tcp://10.96.0.7:80"
        assert frontend.scheme == "tcp"

    def test_supports_https_on_ipv6(self):
        (frontend,) = frontends_of(service(clusterIP="fd00::7"), {"port": 8080, "scheme": "HTTPS"})

        assert frontend.url == "https://[fd00::7]:80/"

    def test_a_headless_service_is_not_probed(self):
        assert frontends_of(service(clusterIP="None")) == []

    def test_a_service_of_other_pods_is_not_probed(self):
        assert frontends_of(service(selector={"app": "other"})) == []

    def test_annotations_override_the_defaults(self):
        annotations = {
            service_frontends.PATH: "/cart",
            service_frontends.RATE: "5",
            service_frontends.TIMEOUT: "10",
        }

        (frontend,) = frontends_of(service(annotations))

        assert frontend.url == "http://10.96.0.7:80/cart"
        assert frontend.rate == 5.0
        assert frontend.timeout == 10.0

    def test_invalid_annotations_are_ignored(self):
        annotations = {service_frontends.RATE: "often", service_frontends.TIMEOUT: "-1"}

        (frontend,) = frontends_of(service(annotations))

        assert frontend.rate == DEFAULT_RATE
        assert frontend.timeout == service_frontends.DEFAULT_TIMEOUT


class TestThresholds:
    def test_each_override_applies_to_its_trial(self):
        thresholds = traffic_thresholds.read(["kubelet: error_rate <= 0.1%", "drain within 5min"])

        assert thresholds["kubelet"].objective_text == "error_rate <= 0.1%"
        assert thresholds["drain"].within == 300
        assert thresholds["drain"].source == "given by the user"

    @pytest.mark.parametrize(
        ("override", "hint"),
        [
            ("drains: error_rate <= 1%", "did you mean 'drain'"),
            ("drain: error_rate <= 1", "no unit"),
            ("drain within 300", "with a unit"),
            ("drain within 0s", "with a unit"),
            ("drain", "the form TRIAL"),
        ],
    )
    def test_an_invalid_override_is_rejected(self, override, hint):
        with pytest.raises(UsageError, match=hint):
            traffic_thresholds.read([override])

    @pytest.mark.parametrize(
        "overrides",
        [
            ["drain within 5min", "drain: longest <= 1s"],
            ["drain: longest <= 1s", "drain within 5min"],
        ],
        ids=["deadline first", "objective first"],
    )
    def test_overrides_of_one_trial_are_merged(self, overrides):
        threshold = traffic_thresholds.read(overrides)["drain"]

        assert threshold.objective_text == "longest <= 1s"
        assert threshold.within == 300.0

    @pytest.mark.parametrize("trial", traffic_thresholds.DEFAULTS)
    def test_each_default_has_a_source(self, trial):
        assert traffic_thresholds.DEFAULTS[trial].source

    @pytest.mark.parametrize(
        "trial",
        [name for name, default in traffic_thresholds.DEFAULTS.items() if default.objective_text],
    )
    def test_the_default_probe_can_measure_each_default_objective(self, trial):
        objective = traffic_thresholds.DEFAULTS[trial].objective_text

        measurable, dropped = fitting(objective, DEFAULT_RATE, service_frontends.DEFAULT_TIMEOUT)

        assert measurable == objective
        assert dropped == []

    @pytest.mark.parametrize("trial", ["kill", "ingress", "sessions"])
    @pytest.mark.parametrize(("seconds", "verdict"), [(40, Verdict.FAILED), (4, Verdict.PASSED)])
    def test_the_defaults_limit_how_long_every_second_request_may_fail(
        self, trial, seconds, verdict
    ):
        """One of two pods gets traffic while it restarts, so no single outage is long."""
        refused = range(101, 100 + 20 * seconds, 2)

        outage = Outage(samples(1200, refused), [Fault("a container is killed", 5.0, 5.1)])

        assert outage.longest.hi < 1
        assert outage.verdict(traffic_thresholds.DEFAULTS[trial].objective_text) is verdict


class TestLimitsOfAProbe:
    def test_an_outage_shorter_than_the_timeout_cannot_be_measured(self):
        timeout = 10

        measurable, _ = fitting("error_rate <= 1%, longest <= 5s", 20, timeout)

        assert measurable == "error_rate <= 1%"

    @pytest.mark.parametrize(
        ("objective", "remedy"),
        [("longest <= 1s", "timeout=1 or less"), ("error_rate <= 5%, longest <= 500ms", "rate=40")],
    )
    def test_an_objective_below_the_resolution_is_inconclusive(self, objective, remedy):
        (frontend,) = frontends_of(service())
        judge = Judge()
        judge.passed(frontend, "the other objectives were met")

        judge_services(judge, trial_of([frontend]), threshold_of(objective))

        verdict, reason = judge.conclude()
        assert verdict is Verdict.INCONCLUSIVE
        assert remedy in reason

    @pytest.mark.parametrize(
        ("connections", "objective", "verdict"),
        [
            (samples(100), "error_rate <= 0%", Verdict.INCONCLUSIVE),
            (samples(101, refused=[100]), "error_rate <= 0%", Verdict.FAILED),
            (samples(100), "longest <= 5s", Verdict.PASSED),
        ],
        ids=["cannot pass an error rate", "can fail an error rate", "can pass a downtime"],
    )
    def test_a_tcp_probe_judges_only_connections(self, connections, objective, verdict):
        (frontend,) = frontends_of(service())

        outage = Outage(connections, unseen=target(frontend).blind_spot)

        assert outage.verdict(objective) is verdict

    def test_a_tcp_probe_names_the_annotation_that_enables_http(self):
        (frontend,) = frontends_of(service())

        assert service_frontends.PATH in target(frontend).blind_spot

    def test_an_http_probe_can_pass_an_error_rate(self):
        (frontend,) = frontends_of(service({service_frontends.PATH: "/"}))

        outage = Outage(samples(100), unseen=target(frontend).blind_spot)

        assert outage.verdict("error_rate <= 0%") is Verdict.PASSED

    @pytest.mark.parametrize(
        ("objective", "probed", "verdicts"),
        [
            (traffic_thresholds.NO_ERRORS, ["web"], [Verdict.NOT_EVALUATED]),
            (traffic_thresholds.NO_ERRORS, [], [Verdict.INCONCLUSIVE] * 2),
            ("", [], []),
        ],
        ids=["one of two probed", "none probed", "no objective"],
    )
    def test_workloads_that_cannot_be_probed_are_listed(self, objective, probed, verdicts):
        workloads = {
            name: Workload({"kind": "Deployment", "metadata": {"name": name, "namespace": "shop"}})
            for name in ("web", "worker")
        }
        frontends = [
            ServiceFrontend(workloads[name], service(), "10.96.0.7", 80, "http", "/")
            for name in probed
        ]
        judge = Judge()

        judge_unserved(judge, trial_of(frontends), threshold_of(objective), workloads.values())

        assert [finding.verdict for finding in judge.findings] == verdicts


def node(name, labels=None, ready="True"):
    addresses = [
        {"type": "Hostname", "address": name},
        {"type": "InternalIP", "address": f"ip-{name}"},
    ]
    status = {"conditions": [{"type": "Ready", "status": ready}], "addresses": addresses}
    return {"metadata": {"name": name, "labels": labels or {}}, "status": status}


class TestNodePorts:
    def test_the_copy_of_a_service_keeps_its_selector_port_and_affinity(self):
        affinity = {
            "sessionAffinity": "ClientIP",
            "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 60}},
        }
        spec = service(type="ClusterIP", **affinity)["spec"]
        port = {"name": "http", "port": 80, "targetPort": "http"}

        copy = node_port_service(spec, {**port, "appProtocol": "http"})

        assert copy == {"type": "NodePort", "selector": LABELS, "ports": [port], **affinity}

    def test_the_copy_reaches_every_pod_that_the_service_publishes(self):
        spec = service(publishNotReadyAddresses=True, externalTrafficPolicy="Local")["spec"]

        copy = node_port_service(spec, spec["ports"][0])

        assert copy["publishNotReadyAddresses"]
        assert "externalTrafficPolicy" not in copy

    def test_a_plain_service_routes_to_all_pods(self):
        assert leads_to_all(service())

    @pytest.mark.parametrize(
        "manifest",
        [
            service(externalTrafficPolicy="Local"),
            service(trafficDistribution="PreferClose"),
            service({TOPOLOGY_MODE: "Auto"}),
        ],
        ids=["traffic policy", "traffic distribution", "topology mode"],
    )
    def test_a_service_that_prefers_nearby_pods_does_not_route_to_all(self, manifest):
        assert not leads_to_all(manifest)

    @pytest.mark.parametrize(
        ("avoided", "address"),
        [
            ([], "ip-a"),
            (["a"], "ip-b"),
            (["a", "b"], "ip-control-plane"),
            (["control-plane", "a", "b"], None),
        ],
        ids=["first worker", "second worker", "only the control plane", "no node"],
    )
    def test_a_ready_worker_is_preferred_to_the_control_plane(self, avoided, address):
        nodes = [
            node("control-plane", {EXCLUDE_FROM_LOAD_BALANCERS: ""}),
            node("lost", ready="Unknown"),
            node("a"),
            node("b"),
        ]

        assert entrance(nodes, avoided) == address


def pod(uid, *, ready=True, terminating=False):
    return PodState(uid, "shop", uid, "node-a", "w", ready, terminating, 0, "", "")


def poll(started, ended, *pods):
    return ClusterState(started, ended, {item.uid: item for item in pods}, {})


def recorder_with(*polls):
    recorder = StateRecorder.__new__(StateRecorder)
    recorder._states = list(polls)
    return recorder


def controller(uid, kind="Deployment"):
    return {"kind": kind, "uid": uid, "controller": True}


def running_pod(name, owner):
    metadata = {"name": name, "uid": name, "namespace": "shop", "labels": LABELS}
    return {
        "metadata": {**metadata, "ownerReferences": [owner]},
        "spec": {"containers": [{"name": name}]},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    }


def cluster_with(**objects):
    return SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=objects.get(kind, []).copy)
    )


def has_pod(uid):
    return lambda state: uid in state.pods


def waiting_container(**details):
    return {"name": "app", "state": {"waiting": details}}


PULL_FAILED = waiting_container(reason="ErrImagePull", message="no")
INITIALIZING = waiting_container(reason="PodInitializing")
CREATING = waiting_container(reason="ContainerCreating")
UNSCHEDULABLE = {
    "type": "PodScheduled",
    "status": "False",
    "reason": "Unschedulable",
    "message": "no room",
}


class TestStateRecorder:
    @pytest.fixture
    def recorder(self):
        return recorder_with(
            poll(0, 0.2, pod("1")), poll(1, 1.3), poll(2, 2.1, pod("2")), poll(3, 3.1)
        )

    def test_an_event_is_bounded_by_the_polls_around_it(self, recorder):
        elapsed = recorder.moment(has_pod("2"), since=0.5)

        assert (elapsed.lo, elapsed.hi) == (0.5, 1.6)

    def test_an_event_that_was_never_observed_has_no_upper_bound(self, recorder):
        elapsed = recorder.moment(has_pod("3"), since=0.0)

        assert (elapsed.lo, elapsed.hi) == (3, None)

    def test_polls_cover_all_of_a_wait_that_times_out(self):
        """Otherwise a missed deadline would be inconclusive instead of failed."""
        recorder = recorder_with()

        def keep_polling(stop):
            while not stop.wait(0.02):
                recorder._states.append(poll(clock.now(), clock.now()))

        with meanwhile(keep_polling):
            eventually(lambda: recorder.frames, what="the first poll", interval=0.01)
            started = clock.now()

            appeared = recorder.until(has_pod("1"), timeout=0.05, what="the pod exists")

            assert not appeared
            assert recorder.moment(has_pod("1"), since=started).lo > 0.05

    @given(
        created=st.floats(0.05, 5),
        schedule=st.lists(
            st.tuples(st.floats(0.01, 1), st.floats(0, 0.5)), min_size=3, max_size=20
        ),
    )
    def test_the_bounds_contain_the_true_time_for_any_schedule(self, created, schedule):
        polls = []
        ended = 0.0
        for pause, latency in schedule:
            started = ended + pause
            ended = started + latency
            pods = [pod("1")] if started + latency / 2 >= created else []
            polls.append(poll(started, ended, *pods))

        elapsed = recorder_with(*polls).moment(has_pod("1"), since=0.0)

        assert elapsed.lo <= created
        assert elapsed.hi is None or elapsed.hi >= created

    def test_terminating_and_unready_pods_do_not_count_as_ready(self):
        state = poll(0, 0, pod("1"), pod("2", terminating=True), pod("3", ready=False))

        assert [ready.uid for ready in state.ready(deployment())] == ["1"]

    def test_a_canary_release_with_the_same_labels_is_no_replica(self):
        """Its pods would stand in for one that never came back."""
        replica_sets = [
            {"metadata": {"uid": f"{owner}-set", "ownerReferences": [controller(owner)]}}
            for owner in ("w", "canary")
        ]
        pods = [
            running_pod(owner, controller(f"{owner}-set", "ReplicaSet"))
            for owner in ("w", "canary")
        ]

        state = look(cluster_with(Pod=pods, ReplicaSet=replica_sets), {})

        assert [ready.name for ready in state.ready(deployment())] == ["w"]

    def test_the_pods_of_an_operator_are_found_without_a_selector(self):
        manifest = {"kind": "Kafka", "metadata": {"name": "queue", "namespace": "shop"}}
        brokers = Workload(manifest, controllers=("set",), role="broker")
        pods = [running_pod(role, controller("set")) for role in ("broker", "zookeeper")]

        state = look(cluster_with(Pod=pods), {})

        assert [ready.name for ready in state.ready(brokers)] == ["broker"]

    def test_the_endpoint_of_a_pod_serves_unless_it_is_marked_unready(self):
        metadata = {"namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}}
        endpoints = [
            {"targetRef": {"uid": "1"}, "conditions": {}},
            {"targetRef": {"uid": "2"}, "conditions": {"ready": False}},
            {"conditions": {"ready": True}},
        ]

        assert serving([{"metadata": metadata, "endpoints": endpoints}]) == {("shop", "web"): {"1"}}

    @pytest.mark.parametrize(
        ("status", "reason"),
        [
            ({"containerStatuses": [PULL_FAILED]}, "ErrImagePull: no"),
            (
                {"initContainerStatuses": [PULL_FAILED], "containerStatuses": [INITIALIZING]},
                "ErrImagePull: no",
            ),
            ({"containerStatuses": [CREATING]}, ""),
            ({"conditions": [UNSCHEDULABLE]}, "Unschedulable: no room"),
        ],
        ids=["container", "init container", "normal start", "scheduler"],
    )
    def test_reports_why_a_pod_does_not_run(self, status, reason):
        assert trouble({"metadata": {"name": "web"}, "spec": {}, "status": status}) == reason


def updated_deployment(**status):
    spec = {
        "replicas": 2,
        "selector": {"matchLabels": LABELS},
        "template": {"spec": {"containers": []}},
    }
    metadata = {"name": "web", "namespace": "shop", "uid": "w", "generation": 3}
    complete = {
        "observedGeneration": 3,
        "replicas": 2,
        "updatedReplicas": 2,
        "readyReplicas": 2,
        "availableReplicas": 2,
    }
    return {"kind": "Deployment", "metadata": metadata, "spec": spec, "status": complete | status}


def incomplete_reason(state, **status):
    """Returns why a rollout that began at 4 s, and replaces the pod "old", is incomplete."""
    rollout = rollouts.Rollout(Workload(updated_deployment()), began=4.0, old=frozenset({"old"}))
    return rollouts._incomplete_reason(updated_deployment(**status), rollout, state)


class TestRollout:
    def test_is_complete_when_no_old_pod_is_left(self):
        assert incomplete_reason(poll(5.0, 5.1)) == ""

    def test_is_incomplete_while_an_old_pod_terminates(self):
        state = poll(5.0, 5.1, pod("old", terminating=True))

        assert incomplete_reason(state) == "old pods are still stopping"

    def test_a_poll_from_before_the_update_does_not_complete_it(self):
        assert incomplete_reason(poll(3.9, 4.2)) == "old pods are still stopping"

    def test_is_incomplete_until_the_controller_observes_the_generation(self):
        assert "not seen" in incomplete_reason(poll(5.0, 5.1), observedGeneration=2)

    @pytest.mark.parametrize(
        "status", [{"updatedReplicas": 1}, {"availableReplicas": 1}, {"replicas": 3}], ids=str
    )
    def test_is_incomplete_while_a_replica_is_old_or_unavailable(self, status):
        assert "replicas updated" in incomplete_reason(poll(5.0, 5.1), **status)

    def test_an_ordinary_deployment_can_be_updated(self):
        assert not rolling_update.update_obstacle(Workload(updated_deployment()))

    @pytest.mark.parametrize(
        ("kind", "spec"),
        [
            ("Deployment", {"paused": True}),
            ("StatefulSet", {"updateStrategy": {"type": "OnDelete"}}),
        ],
        ids=["paused", "OnDelete"],
    )
    def test_a_workload_that_does_not_roll_by_itself_is_skipped(self, kind, spec):
        manifest = updated_deployment()
        manifest["kind"] = kind
        manifest["spec"].update(spec)

        assert rolling_update.update_obstacle(Workload(manifest))
