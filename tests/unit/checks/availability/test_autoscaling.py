"""AVL-HPA-002 from its load to its verdict, with an autoscaler that takes a given time."""

import math
from contextlib import contextmanager, nullcontext
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.disruptions import scaling
from pytest_k8sha.core import clock
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.trial import trial
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.experiments.probes.source import Source
from tests.unit.workload_sample import inventory, service, thing, workload

pytestmark = pytest.mark.usefixtures("fake_clock")


def autoscaler():
    """Returns one with a stabilization window of 30 s, whose pods use twice their target."""
    target = {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}
    current = {"name": "cpu", "current": {"averageUtilization": 100}}
    scaler = thing(
        "HorizontalPodAutoscaler",
        scaleTargetRef={"kind": "Deployment", "name": "web"},
        maxReplicas=2,
        metrics=[{"type": "Resource", "resource": target}],
        behavior={"scaleDown": {"stabilizationWindowSeconds": 30}},
    )
    scaler["metadata"]["creationTimestamp"] = "2025-01-01T00:00:00Z"
    scaler["status"] = {
        "conditions": [{"type": "ScalingActive", "status": "True"}],
        "currentMetrics": [{"type": "Resource", "resource": current}],
    }
    return scaler


@pytest.mark.parametrize(
    ("rises_after", "falls_after", "verdicts"),
    [(20, 80, ["passed", "passed"]), (70, 0, ["failed"]), (20, 100, ["passed", "failed"])],
    ids=["in time", "rises late", "falls late"],
)
def test_the_rise_and_the_fall_each_have_a_limit(monkeypatch, rises_after, falls_after, verdicts):
    load = SimpleNamespace(began=math.inf, ended=math.inf)

    @contextmanager
    def service_trial(_cluster, frontends, _threshold):
        client = nullcontext(Source("web", list, rate=200, timeout=2))
        load.began = clock.now()
        with trial([(frontend, client) for frontend in frontends]) as run:
            yield run
        load.ended = clock.now()

    def deployment():
        is_scaled = load.began + rises_after < clock.now() < load.ended + falls_after
        return {"status": {"readyReplicas": 2 if is_scaled else 1}}

    monkeypatch.setattr(scaling, "service_trial", service_trial)
    objects = {"HorizontalPodAutoscaler": autoscaler, "Deployment": deployment}
    cluster = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(get=lambda *_: objects[kind]())
    )
    shop = inventory(
        workload(replicas=1), services=[service(clusterIP="10.96.0.7")], autoscalers=[autoscaler()]
    )
    judge = Judge()

    scaling.check_autoscaling(cluster, shop, traffic_thresholds.read(["scale within 60s"]), judge)

    assert [finding.verdict for finding in judge.findings] == verdicts
