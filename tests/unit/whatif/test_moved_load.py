"""The usage of lost pods moves to the pods and nodes that remain."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.usage.model import Amount, Usage
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.usage.history import TABLE, UsageHistory
from pytest_k8sha.whatif.load import findings
from pytest_k8sha.whatif.load.prediction import Prediction
from pytest_k8sha.whatif.outcomes import Scenario, ScenarioOutcome, WorkloadEffect
from pytest_k8sha.whatif.replicas import Source
from tests.unit.whatif.test_every_pod import READY, obj, owned, snapshot, web

GI = 2**30
WEB = "Deployment shop/web"
SIDECAR = {"name": "proxy", "restartPolicy": "Always"}
LIMITED = {"resources": {"requests": {"cpu": "500m"}, "limits": {"cpu": "1"}}}


def cluster(cpu, memory=0, node_cpu=1, node_memory=1, container=LIMITED, **pod):
    """Three nodes with 4 cores and 10 GiB, each with one pod of the Deployment."""
    result = snapshot(*owned(web(3, container, **pod), *"abc"))
    status = READY | {"allocatable": {"cpu": "4", "memory": "10Gi"}}
    result.objects["nodes"] = [
        obj("Node", name, {}, status, namespace="", labels={"pool": "web"}) for name in "abc"
    ]
    result.usage = Usage(
        containers={("shop", f"web-{n}"): {"app": Amount(cpu, memory * GI)} for n in "abc"},
        nodes={name: Amount(node_cpu, node_memory * GI) for name in "abc"},
    )
    return result


def with_autoscaler(source, utilization=60, **spec):
    target = {"type": "Utilization", "averageUtilization": utilization}
    defaults = {
        "scaleTargetRef": {"kind": "Deployment", "name": "web"},
        "maxReplicas": 10,
        "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
    }
    autoscaler = obj("HorizontalPodAutoscaler", "web", defaults | spec)
    source.objects["horizontalpodautoscalers.autoscaling"] = [autoscaler]
    return source


def predict(source, action="lose", after=3, namespaces=(), **effect):
    name = Subject(web())
    effects = {name: WorkloadEffect(name, 3, 2, after, **effect)}
    outcome = ScenarioOutcome(Scenario(action, "node a", ("a",)), effects)
    return Prediction(Source(source), [outcome], namespaces)


def verdicts(source, **scenario):
    judge = Judge()
    findings.report(judge, predict(source, **scenario), UsageHistory())
    return {finding.subject: str(finding.verdict) for finding in judge.findings}


@pytest.mark.parametrize(("cpu", "verdict"), [(0.4, "passed"), (0.8, "failed")])
def test_two_pods_take_the_load_of_three(cpu, verdict):
    assert predict(cluster(cpu)).workloads[WEB].demand.share == pytest.approx(cpu * 1.5)
    assert verdicts(cluster(cpu))[WEB] == verdict


def test_the_loss_of_an_idle_replica_moves_nothing():
    source = cluster(0.8)
    source.usage.containers["shop", "web-a"] = {"app": Amount(0, 0)}
    assert verdicts(source)[WEB] == "passed"


def test_the_usage_of_an_idle_container_with_a_small_limit_does_not_move():
    small = {"resources": {"limits": {"cpu": "10m"}}}
    assert verdicts(cluster(0.008, container=small))[WEB] == "passed"


def test_a_lost_pod_without_metrics_is_not_taken_for_idle():
    source = cluster(0.8)
    del source.usage.containers["shop", "web-a"]
    assert verdicts(source)[WEB] == "failed"


def test_a_peak_replaces_the_sample(monkeypatch):
    monkeypatch.setattr(Usage, "cpu_peak", lambda *_: 0.8)
    assert verdicts(cluster(0.1))[WEB] == "failed"


@pytest.mark.parametrize(("node_cpu", "verdict"), [(2.2, "passed"), (3.5, "failed")])
def test_a_container_without_a_limit_gets_what_its_node_has_left(node_cpu, verdict):
    assert verdicts(cluster(2, node_cpu=node_cpu, container={}))[WEB] == verdict


@pytest.mark.parametrize("missing", ["containers", "nodes"])
def test_missing_metrics_are_no_pass(missing):
    source = cluster(0.8, container={})
    getattr(source.usage, missing).clear()
    assert set(verdicts(source).values()) == {"not evaluated"}


@pytest.mark.parametrize(
    ("spec", "verdict"),
    [
        ({}, "passed"),
        ({"utilization": 160}, "failed"),
        ({"maxReplicas": 3}, "failed"),
        ({"behavior": {"scaleUp": {"selectPolicy": "Disabled"}}}, "failed"),
        ({"behavior": {"scaleUp": {"stabilizationWindowSeconds": 300}}}, "failed"),
        ({"metrics": [{"type": "External", "external": {}}]}, "inconclusive"),
    ],
)
def test_an_autoscaler_counts_if_it_wants_more_pods_and_adds_them_in_time(spec, verdict):
    assert verdicts(with_autoscaler(cluster(0.8), **spec))[WEB] == verdict


def test_an_autoscaler_does_not_count_if_new_pods_stay_pending():
    assert verdicts(with_autoscaler(cluster(0.8)), after=2)[WEB] == "failed"


def test_a_drain_moves_only_the_load_of_pods_that_are_not_replaced():
    assert WEB not in verdicts(cluster(0.8), action="drain")
    assert verdicts(cluster(0.8), action="drain", after=2)[WEB] == "failed"


def test_the_load_of_a_replica_with_its_own_data_may_not_move():
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    assert verdicts(cluster(0.8, volumes=volumes), stateful=True)[WEB] == "inconclusive"


def test_the_memory_of_a_pod_moves_to_one_node_and_only_if_it_is_replaced():
    source = cluster(0.1, memory=4, node_memory=5.6)
    assert predict(source).nodes["memory"].demand.share == pytest.approx(0.96)
    assert verdicts(source)["node memory"] == "failed"
    assert "memory" not in predict(source, after=2).nodes


@pytest.mark.parametrize(("selector", "verdict"), [({}, "passed"), ({"pool": "web"}, "failed")])
def test_an_empty_node_helps_only_pods_that_can_use_it(selector, verdict):
    source = cluster(0.1, memory=4, node_memory=8, nodeSelector=selector)
    status = source["nodes"][0]["status"]
    source["nodes"].append(obj("Node", "d", {}, status, namespace="", labels={"pool": "batch"}))
    source.usage.nodes["d"] = Amount(0, 0)
    assert verdicts(source)["node memory"] == verdict


def test_other_namespaces_are_left_out():
    assert verdicts(cluster(0.8, memory=4, node_memory=8), namespaces=["bank"]) == {}


def nights(*sources):
    rows = []
    for number, source in enumerate(sources):
        judge = Judge()
        findings.report(judge, predict(source), UsageHistory(rows, number * DAY))
        rows = judge.tables[TABLE]
        yield next(str(finding.verdict) for finding in judge.findings if finding.subject == WEB)


def test_a_finding_stays_open_while_the_usage_varies_by_a_fifth():
    sources = [cluster(0.6 * factor) for factor in (1.2, 0.8, 0.8, 0.8, 1.2)]
    assert list(nights(*sources)) == ["failed"] * 5


def test_a_higher_limit_ends_a_finding_at_once():
    higher = {"resources": {"limits": {"cpu": "1400m"}}}
    assert list(nights(cluster(0.8), cluster(0.8, container=higher))) == ["failed", "passed"]


def added_pods(source, **spec):
    return predict(with_autoscaler(source, **spec)).workloads[WEB].scale_up.pods


@pytest.mark.parametrize(
    ("cpu", "tolerance", "pods"), [(0.7, "500m", 0), (0.7, "0.3", 2), (0.52, "0", 1), (0.5, "0", 0)]
)
def test_an_autoscaler_can_have_its_own_tolerance(cpu, tolerance, pods):
    behavior = {"scaleUp": {"tolerance": tolerance}}
    assert added_pods(cluster(cpu), utilization=100, behavior=behavior) == pods


@pytest.mark.parametrize(("cpu", "requests", "pods"), [(0.7, {}, 2), (0.45, {"cpu": "100m"}, 0)])
def test_utilization_refers_to_the_pod_level_request(cpu, requests, pods):
    source = cluster(
        cpu, container={"resources": {"requests": requests}}, resources={"requests": {"cpu": "1"}}
    )
    assert added_pods(source, utilization=50) == pods


def test_an_autoscaler_adds_nothing_if_a_sidecar_has_no_request():
    assert added_pods(cluster(0.8, initContainers=[SIDECAR])) == 0


def test_containers_share_a_pod_level_limit():
    source = cluster(
        0.35, container={}, initContainers=[SIDECAR], resources={"limits": {"cpu": "1"}}
    )
    for amounts in source.usage.containers.values():
        amounts["proxy"] = amounts["app"]

    assert predict(source).workloads[WEB].demand.share == pytest.approx(1.05)


def test_the_limit_in_the_status_counts_during_a_resize():
    source = cluster(0.4)
    statuses = [{"name": "app", "resources": {"limits": {"cpu": "500m"}}}]
    for pod in source["pods"]:
        pod["status"] = pod["status"] | {"containerStatuses": statuses}

    assert verdicts(source)[WEB] == "failed"
