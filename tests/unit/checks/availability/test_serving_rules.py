"""How the disruption checks choose their targets and reach their verdicts, without a cluster."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any
from unittest import mock

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.disruptions import (
    baseline,
    draining,
    node_loss,
    pod_loss,
    replica_loss,
    rolling_update,
    scaling,
    zones,
)
from pytest_k8sha.checks.availability.disruptions.services import judge_services
from pytest_k8sha.checks.availability.networking import (
    ingress_replica_loss,
    sessions,
)
from pytest_k8sha.checks.availability.stateful import data_persistence
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import Target as FaultTarget
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.faults.trial import Trial
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.experiments.probes.cluster_health.failure_domains import Place
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import ClusterState, PodState
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.models.routes import route_apis, service_frontends
from pytest_k8sha.models.routes.service_frontends import ServiceFrontend
from pytest_k8sha.results.html.timeline import Timeline
from tests import detection
from tests.unit.workload_sample import inventory, nodes, pods, service, thing, workload

if TYPE_CHECKING:
    pass


class UnusableCluster:
    """Fails the test when a check uses it."""

    def __getattr__(self, name: str) -> Any:
        raise AssertionError(f"the cluster was asked for its {name}")


def ledger(annotations=None, **mount_paths):
    """Returns a StatefulSet with the claim ``data`` and the emptyDir ``scratch``, mounted as given."""
    mounts = [{"name": name, "mountPath": path} for name, path in mount_paths.items()]
    pod = {
        "containers": [{"name": "agent"}, {"name": "ledger", "volumeMounts": mounts}],
        "volumes": [{"name": "scratch", "emptyDir": {}}],
    }
    stateful_set = workload(
        "ledger",
        kind="StatefulSet",
        pod=pod,
        volumeClaimTemplates=[{"metadata": {"name": "data"}}],
        selector={"matchLabels": {"app": "ledger"}},
    )
    stateful_set.obj["spec"]["template"]["metadata"]["annotations"] = annotations or {}
    return stateful_set


def frontend(backend, its_service):
    return ServiceFrontend(backend, its_service, "10.96.0.7", 80, "http", "/")


def unconnected_cluster():
    return Cluster.__new__(Cluster)


def lose_ingress_replica(cluster, objects, thresholds, judge):
    with mock.patch.object(route_apis, "skipped", return_value=[]):
        ingress_replica_loss.check_replica_loss(cluster, objects, thresholds, judge, [], [])


DISRUPTIONS: dict[str, Any] = {
    "calm": baseline.check_services,
    "update": rolling_update.check_rollout,
    "image": rolling_update.check_unpullable_image,
    "delete": pod_loss.check_pod_deletion,
    "unready": pod_loss.check_unresponsive_pod,
    "sessions": sessions.check_session_affinity,
    "storage": data_persistence.check_data_persistence,
    "ingress": lose_ingress_replica,
    "scale": scaling.check_autoscaling,
    "zone": lambda cluster, objects, limits, judge: zones.lose(
        cluster, judge, objects, limits["zone"]
    ),
    "drain": lambda cluster, objects, limits, _: draining.drain(cluster, objects, limits["drain"]),
    "kubelet": lambda cluster, objects, limits, _: node_loss.kubelet(
        cluster, objects, limits["kubelet"]
    ),
}


@pytest.mark.parametrize("name", DISRUPTIONS)
def test_without_a_workload_no_fault_is_injected_and_nothing_passes(name):
    judge = Judge()
    error = None

    try:
        DISRUPTIONS[name](UnusableCluster(), inventory(), traffic_thresholds.DEFAULTS, judge)
    except NotEvaluated as raised:
        error = raised

    assert judge.conclude(error)[0] in {Verdict.NOT_EVALUATED, Verdict.INCONCLUSIVE}


@pytest.mark.parametrize("name", ["unready", "storage"])
def test_a_workload_without_a_ready_pod_is_inconclusive(name):
    services = [service("ledger", "ledger", clusterIP="10.96.0.9")]
    objects = inventory(ledger(data="/data"), services=services)
    judge = Judge()

    DISRUPTIONS[name](UnusableCluster(), objects, traffic_thresholds.DEFAULTS, judge)

    [finding] = judge.findings

    assert finding.subject == "StatefulSet shop/ledger"
    assert finding.verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("name", ["delete", "unready", "storage"])
def test_a_workload_that_is_scaled_to_zero_is_not_evaluated(name):
    """KEDA removes the last pod of an idle workload, although its autoscaler has minReplicas 1."""
    idle = ledger(data="/data")
    idle.obj["spec"]["replicas"] = 0
    target = {"kind": "StatefulSet", "name": "ledger"}
    autoscaler = thing("HorizontalPodAutoscaler", minReplicas=1, scaleTargetRef=target)
    services = [service("ledger", "ledger", clusterIP="10.96.0.9")]
    objects = inventory(idle, autoscalers=[autoscaler], services=services)

    with pytest.raises(NotEvaluated):
        DISRUPTIONS[name](UnusableCluster(), objects, traffic_thresholds.DEFAULTS, Judge())


def web_with_sidecar_first():
    app = {"name": "app", "ports": [{"name": "http", "containerPort": 8080}]}
    return workload(pod={"containers": [{"name": "log-shipper"}, app]})


def test_the_container_behind_the_service_is_the_target():
    web = web_with_sidecar_first()

    [target] = pod_loss.choose_targets(
        inventory(web, services=[service()], pods=pods(web, "node-1"))
    )

    assert target.path == "shop/web-node-1-0"
    assert target.container == "app"


@pytest.mark.parametrize(
    ("chosen", "killed"),
    [({("shop", "web-node-1-0"): "app"}, "app"), ({}, "log-shipper")],
    ids=["chosen", "default"],
)
def test_the_engine_kills_the_chosen_container_or_else_the_first(chosen, killed):
    web = web_with_sidecar_first()
    [pod] = pods(web, "node-1")
    target = preflight.pod_target(pod)
    statuses = [
        {"name": name, "containerID": f"containerd://{name}"} for name in ("log-shipper", "app")
    ]
    pod["spec"] = {**web.pod, "nodeName": "node-1"}
    pod["status"] = {"containerStatuses": statuses}
    engine = PodsEngine(unconnected_cluster(), chosen)
    engine._pods = {target.uid: pod}

    spec = experiment_spec("kill", "container-kill", pods={"namespaces": ["shop"]})

    container = engine._container(target, spec)

    assert container.node == "node-1"
    assert container.id == f"containerd://{killed}"


def observed_target(name):
    """Returns a pod that was recorded before the fault, with its name as its UID."""
    state = PodState(name, "shop", name, "a", "", True, False, 0, "", "")
    return pod_loss.PodTarget(workload(name), name, state)


def test_a_pod_that_disappeared_before_the_fault_is_inconclusive():
    killed = observed_target("one")
    replaced = observed_target("two")
    never_observed = pod_loss.PodTarget(workload("three"), "three")
    affected = [FaultTarget("Pod", "one", "shop", "one"), FaultTarget("Pod", "two", "shop", "new")]
    judge = Judge()

    confirmed = pod_loss.confirmed_targets(judge, [killed, replaced, never_observed], affected)

    assert confirmed == [killed]
    assert [finding.verdict for finding in judge.findings] == [Verdict.INCONCLUSIVE] * 2
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_traffic_to_a_workload_that_the_fault_missed_is_not_evaluated():
    missed = frontend(workload("two"), service("two"))
    run = Trial()
    unused_probe = object()
    run.clients.append((missed, unused_probe))
    judge = Judge()

    judge_services(judge, run, traffic_thresholds.DEFAULTS["kill"], affected=[workload("one")])

    assert [finding.verdict for finding in judge.findings] == [Verdict.NOT_EVALUATED]


def shop_on(all_nodes, stateful_node=""):
    """Returns an inventory in which node-0 is the control plane, and node-2 has the most workloads."""
    all_nodes[0]["metadata"]["labels"][CONTROL_PLANE] = ""
    web = workload("web")
    api = workload("api")
    workloads = [web, api]
    running = [*pods(web, "node-1", "node-2"), *pods(api, "node-2")]

    if stateful_node:
        database = workload("ledger", kind="StatefulSet")
        workloads.append(database)
        running += pods(database, stateful_node)
    return inventory(*workloads, nodes=all_nodes, pods=running)


def test_zone_loss_chooses_the_worker_zone_with_the_most_workloads():
    chosen = zones.choose(shop_on(nodes(6)))

    assert chosen == Place("zone zone-2", frozenset({"node-2", "node-5"}), zone=True)


def test_zone_loss_chooses_one_node_in_a_cluster_with_one_zone():
    chosen = zones.choose(shop_on(nodes(3, zones=1)))

    assert chosen == Place("node-2", frozenset({"node-2"}))


def test_zone_loss_is_inconclusive_on_a_single_node():
    with pytest.raises(Inconclusive, match="needs another ready"):
        zones.choose(inventory(workload("web"), nodes=nodes(1)))


def test_a_drain_chooses_the_worker_with_the_most_workloads():
    assert draining.choose_worker(shop_on(nodes(4))) == "node-2"


def test_node_loss_chooses_a_worker_with_a_stateful_pod():
    assert node_loss.node_with_stateful_pods(shop_on(nodes(4), stateful_node="node-3")) == "node-3"


def test_node_loss_is_not_evaluated_without_a_stateful_set():
    with pytest.raises(NotEvaluated, match="no StatefulSet"):
        node_loss.node_with_stateful_pods(shop_on(nodes(4)))


def test_node_loss_is_inconclusive_if_stateful_pods_run_only_on_the_control_plane():
    with pytest.raises(Inconclusive):
        node_loss.node_with_stateful_pods(shop_on(nodes(4), stateful_node="node-0"))


@pytest.mark.parametrize(
    ("annotations", "spec", "is_sticky"),
    [
        ({}, {"sessionAffinity": "ClientIP"}, True),
        ({service_frontends.STICKY: "true"}, {"sessionAffinity": "None"}, True),
        ({service_frontends.STICKY: "no"}, {}, False),
    ],
    ids=["spec", "annotation", "neither"],
)
def test_a_service_needs_session_affinity_by_its_spec_or_annotation(annotations, spec, is_sticky):
    web = service(**spec)
    web["metadata"]["annotations"] = annotations

    assert frontend(workload(), web).sticky is is_sticky


def test_replica_loss_is_inconclusive_for_a_service_without_a_selector():
    """Such a Service selects no pod, rather than every pod of its namespace."""
    manual = thing("Service", "manual-endpoints", type="LoadBalancer")
    target = Target("http://127.0.0.1:1/")
    probe = replica_loss.ServiceProbe("Ingress shop/web", manual, target, 10.0, 5.0)
    thresholds = traffic_thresholds.DEFAULTS["ingress"]
    fault = replica_loss.ReplicaFault("ingress", "kill")
    judge = Judge()

    replica_loss.lose_replicas(UnusableCluster(), judge, [probe], thresholds, fault)

    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert "no selector" in judge.findings[0].seen


def cpu_autoscaler(target, current):
    """Returns an autoscaler with this utilization in percent. ``current`` is None if it has no metrics."""

    def cpu_metrics(**fields):
        return [{"type": "Resource", "resource": {"name": "cpu", **fields}}]

    metrics = cpu_metrics(target={"type": "Utilization", "averageUtilization": target})
    autoscaler = thing("HorizontalPodAutoscaler", metrics=metrics)
    autoscaler["status"] = {"currentMetrics": None}
    if current is not None:
        autoscaler["status"]["currentMetrics"] = cpu_metrics(
            current={"averageUtilization": current}
        )
    return autoscaler


WITHIN_120_SECONDS = replace(traffic_thresholds.DEFAULTS["drain"], within=120)
IN_TIME = ObservedTransition(3.0, 3.4)
WEB_POD = FaultTarget("Pod", "web-1", "shop", "1")
DNS_POD = FaultTarget("Pod", "dns-1", "kube-system", "2")


def judge_pod_loss(recovery):
    target = pod_loss.PodTarget(workload("web"), "web-1")
    state = ClusterState(0, 0, {}, {})
    judge = Judge()

    pod_loss._judge_recovery(judge, target, recovery, WITHIN_120_SECONDS, state, "delete")

    return judge


def judge_drain(recovery=IN_TIME, **observed):
    observed.setdefault("evicted", {WEB_POD: 2.0})
    drain = draining.DrainResult("node-1", WITHIN_120_SECONDS, Trial(), **observed)
    drain.moved.append((workload("web"), ["web-1"], recovery))
    judge = Judge()

    draining.check_drain(drain, judge)

    return judge


def judge_scaling(scale_up):
    web = workload("web")
    scaled = scaling.Scaled(
        cpu_autoscaler(target=80, current=200),
        web,
        frontend(web, service()),
        load=2.0,
        risen=scale_up,
        fallen=ObservedTransition(1.0, 1.5),
    )
    judge = Judge()

    scaling._judge(judge, scaled, WITHIN_120_SECONDS)

    return judge


@pytest.mark.parametrize(
    ("transition", "verdict"),
    [
        (ObservedTransition(3.0, 3.4), Verdict.PASSED),
        (ObservedTransition(119.8, 120.3), Verdict.INCONCLUSIVE),
        (ObservedTransition(120.1, 121.0), Verdict.FAILED),
        (ObservedTransition(120.1, None), Verdict.FAILED),
    ],
    ids=["in-time", "around-the-limit", "late", "never"],
)
@pytest.mark.parametrize("judge_disruption", [judge_pod_loss, judge_drain, judge_scaling])
def test_a_recovery_time_is_reported_with_its_limit_and_verdict(
    judge_disruption, transition, verdict
):
    judge = judge_disruption(transition)

    timeline = Timeline.read(judge.timelines[0])
    [objective] = timeline.objective

    assert objective.limit == 120
    assert objective.value == (transition.lo, transition.hi)
    assert objective.verdict == verdict
    assert timeline.faults
    assert judge.conclude()[0] is verdict


def test_a_drain_passes_if_every_pod_terminates_in_time():
    judge = judge_drain(
        ended={WEB_POD: ObservedTransition(2.0, 2.2), DNS_POD: ObservedTransition(30.0, 30.2)}
    )

    assert judge.conclude()[0] is Verdict.PASSED
    assert detection.failures(judge) == []


@pytest.mark.parametrize(
    ("observed", "code"),
    [
        ({"blocked": {DNS_POD: "429 no budget"}}, "eviction-blocked"),
        ({"ended": {DNS_POD: ObservedTransition(120.1, None)}}, "timeout:ended"),
    ],
    ids=["eviction-blocked", "never-terminates"],
)
def test_a_drain_fails_if_a_pod_stays_on_the_node(observed, code):
    judge = judge_drain(**observed)

    assert judge.conclude()[0] is Verdict.FAILED
    assert detection.failures(judge) == [("Pod kube-system/dns-1", code)]


def test_a_drain_is_inconclusive_if_a_pod_terminates_around_the_limit():
    judge = judge_drain(ended={DNS_POD: ObservedTransition(119.9, 120.1)})

    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert detection.failures(judge) == []


def test_a_pod_that_the_drain_skips_is_reported_as_not_evaluated():
    judge = judge_drain(left=[DNS_POD])

    assert judge.conclude()[0] is Verdict.PASSED
    assert [finding.verdict for finding in judge.findings] == [
        Verdict.PASSED,
        Verdict.NOT_EVALUATED,
    ]


def test_a_drain_that_evicted_no_pod_of_the_workload_is_not_evaluated():
    judge = judge_drain(evicted={DNS_POD: 2.0})

    assert judge.conclude()[0] is Verdict.NOT_EVALUATED
    assert detection.failures(judge) == []


def test_load_is_the_ratio_of_current_to_target_utilization():
    assert list(scaling._utilization_ratios(cpu_autoscaler(target=80, current=200))) == [2.5]


def test_load_is_unknown_without_current_metrics():
    assert list(scaling._utilization_ratios(cpu_autoscaler(target=80, current=None))) == []


def test_an_autoscaler_with_only_external_metrics_has_no_cpu_target():
    metric = {"type": "External", "external": {"metric": {"name": "queue"}}}

    assert scaling._cpu_targets(thing("HorizontalPodAutoscaler", metrics=[metric])) == {}
