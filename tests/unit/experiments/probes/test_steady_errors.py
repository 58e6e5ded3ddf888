"""What was wrong before a fault is not blamed on the fault, and does not hide what the fault does."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any
from unittest.mock import Mock

import pytest

from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads, failure_of
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.models.routes import service_frontends
from pytest_k8sha.models.workloads.inventory import without
from tests.unit.workload_sample import inventory, pods, service, workload


def outage(fails: Callable[[int], bool], *, has_baseline: bool = True) -> Outage:
    """2,000 requests, ten a second, with a fault after 200."""
    samples = [
        Sample(
            k,
            k / 10,
            k / 10,
            k / 10 + 0.01,
            RequestOutcome.ERROR if fails(k) else RequestOutcome.OK,
        )
        for k in range(2000)
    ]
    return Outage(samples, [Fault("delete", 20.0, 20.0)], has_baseline=has_baseline)


@pytest.mark.parametrize(
    ("fails", "objective", "verdict"),
    [
        pytest.param(lambda k: k % 3 == 1, "error_rate <= 0%", Verdict.INCONCLUSIVE, id="steady"),
        pytest.param(
            lambda k: k % 3 == 1, "recovery <= 10s", Verdict.INCONCLUSIVE, id="no recovery"
        ),
        pytest.param(
            lambda k: k % 3 == 1 or 200 < k < 270,
            "longest <= 5s",
            Verdict.FAILED,
            id="and an outage",
        ),
        pytest.param(
            lambda k: k % (50 if k < 200 else 2) == 1,
            "error_rate <= 0%",
            Verdict.FAILED,
            id="higher",
        ),
        pytest.param(
            lambda k: k in {5, 6, 300}, "error_rate <= 0%", Verdict.FAILED, id="transient before"
        ),
        pytest.param(lambda k: k == 150, "error_rate <= 0%", Verdict.PASSED, id="none since"),
    ],
)
def test_a_fault_is_compared_with_its_baseline(
    fails: Callable[[int], bool], objective: str, verdict: Verdict
) -> None:
    """A clause fails only by errors that the baseline does not explain, and the reason gives the baseline."""
    (judgement,) = outage(fails).judgements(objective)
    assert judgement.verdict is verdict
    assert (
        verdict is not Verdict.INCONCLUSIVE
        or "34 of 100 requests failed before the fault" in judgement.reason
    )


def test_a_probe_without_a_baseline_counts_every_error() -> None:
    """The comparison needs `await_baseline`."""
    assert (
        outage(lambda k: k % 3 == 1, has_baseline=False).verdict("error_rate <= 0%")
        is Verdict.FAILED
    )


def test_workloads_of_one_service_get_the_same_requests() -> None:
    """A canary without an HTTP probe is asked by HTTP too; the Service is left out with its last workload."""
    stable, canary = workload("web"), workload("web")
    canary.obj["metadata"]["name"] = "canary"
    stable.containers[0]["readinessProbe"] = {"httpGet": {"path": "/readyz", "port": 8080}}
    canary.containers[0]["readinessProbe"] = {"tcpSocket": {"port": 8080}}
    both = inventory(
        stable, canary, services=[service(clusterIP="10.96.0.7", ports=[{"port": 8080}])]
    )
    assert [front.path for front in service_frontends.fronts(both)] == ["/readyz", "/readyz"]
    assert without(both, [str(canary)]).services == both.services
    assert without(both, [str(canary), str(stable)]).services == []


CRASHED = {"terminated": {"exitCode": 1, "reason": "Error"}}


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        ({"state": CRASHED, "restartCount": 2}, "CrashLoopBackOff"),
        ({"state": {"waiting": {}}, "lastState": CRASHED, "restartCount": 2}, "CrashLoopBackOff"),
        (
            {"state": {"waiting": {"reason": "CreateContainerConfigError"}}},
            "CreateContainerConfigError",
        ),
        ({"state": CRASHED, "restartCount": 1}, None),
        (
            {"state": {"terminated": {"exitCode": 255, "reason": "Unknown"}}, "restartCount": 3},
            None,
        ),
        ({"state": {"waiting": {"reason": "ContainerCreating"}}}, None),
    ],
)
def test_a_workload_is_broken_only_for_certain(status: dict[str, Any], reason: str | None) -> None:
    """A start, a single crash and a restarted node break no workload."""
    web = workload("web")
    (pod,) = pods(web, "node-1")
    pod["metadata"]["creationTimestamp"] = clock.wall().isoformat()
    pod["status"] = {"containerStatuses": [{"name": "web", **status}]}
    failure = failure_of(inventory(web, pods=[pod]), web)
    assert (failure.reason if failure else None) == reason


@pytest.mark.parametrize(
    ("condition", "verdict"),
    [
        pytest.param({"type": "Ready", "status": "True"}, Verdict.PASSED, id="on every node"),
        pytest.param(
            {"type": "Ready", "status": "False"}, Verdict.NOT_EVALUATED, id="a node is down"
        ),
        pytest.param(
            {"type": "PodScheduled", "status": "False"}, Verdict.FAILED, id="a node is full"
        ),
    ],
)
def test_a_daemon_set_needs_a_pod_on_each_of_its_nodes(
    condition: dict[str, str], verdict: Verdict
) -> None:
    """One ready pod is not enough, and the remedy for a full node is a priority."""
    agent = workload("agent", kind="DaemonSet", replicas=None)
    agent.obj["status"] = {"desiredNumberScheduled": 2}
    first, second = pods(agent, "node-0", "node-1")
    second["metadata"]["creationTimestamp"] = (clock.wall() - timedelta(hours=1)).isoformat()
    second["status"] = {"conditions": [condition]}
    judge = Judge()
    BrokenWorkloads().judge(Mock(), judge, inventory(agent, pods=[first, second]))
    (finding,) = judge.findings
    assert finding.verdict is verdict
    assert ("priorityClassName" in finding.remedy) == (verdict is Verdict.FAILED)


def test_a_workload_whose_pods_are_refused_is_broken() -> None:
    """It has no pod that could give the reason."""
    web = workload("web")
    web.obj["status"] = {
        "conditions": [{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}]
    }
    assert "FailedCreate: exceeded quota" in str(failure_of(inventory(web), web))
