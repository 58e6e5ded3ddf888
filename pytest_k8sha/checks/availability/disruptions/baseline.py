"""The availability of each Service with no fault injected: the share of requests that succeed.

The first response is the positive control. Without it the result is inconclusive, because this machine may be unable to
reach the Service.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.draining import NAME_NAMESPACES
from pytest_k8sha.checks.availability.disruptions.services import judge_services, service_trial
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.models.routes import service_frontends
from pytest_k8sha.models.workloads.model import Inventory, subject

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds

MIN_REQUESTS = 110
"""The minimum number of requests per Service. Ten requests could miss one failing replica out of two."""
MIN_ERROR_BUDGET = 5.0
"""The number of errors that the objective must allow in a sample before the sample is large enough. A Service with a
higher error rate produces such a sample with no error at most once in 150 runs (e^5)."""

NOT_PROBED = (
    "it cannot be probed: it has no address with a TCP port, or routes to no pod of a Deployment, StatefulSet or "
    "DaemonSet that is meant to run"
)


@check(
    "AVL-SLO-002",
    "Every Service answers 90 % of requests, or the configured share, while no fault is injected",
    severity="high",
    impact="exercise",
    why="A replica that is ready but answers with errors fails its share of the requests until a check finds it. "
    "The default objective finds one broken replica among up to eight; more replicas need a higher objective.",
    remedy="Point the readinessProbe at a path that users request, and check which pods return errors.",
    controls=control_sets.STEADY_STATE,
    requires=["nodes:real"],
    causes=[
        Cause(
            "service-fails-requests", "broken", "{object} {fails|fail} requests without any fault"
        )
    ],
)
def check_services(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check detects a ready replica that returns errors by the share of requests that fail. Each
    Service gets at least 110 requests, and more if one fails.

    - The default objective detects one faulty replica out of up to eight. One of nine gets 11% of
      the requests, which may by chance stay below the 10% limit, and one of ten or more stays below
      it. For larger Services, set a stricter objective, such as
      `--k8sha-objective "calm: availability >= 99%, p99 < 300ms"`.
    - If all requests succeed, the check ends when it has sent enough of them. If requests fail or
      are too slow, it continues until the time limit, so that a brief disturbance has little
      effect. `"calm within 5min"` extends that limit.
    - For a Service with session affinity, the check creates a temporary Service without it, to
      reach all pods.
    - The ceiling *exercise* is enough for Services with a load balancer address or a node port.
      Creating a temporary Service needs *disrupt*. With a lower ceiling, a Service that needs one
      is inconclusive.

    The experiments that inject faults measure their own baseline. They send 30 requests first. If
    one fails, they continue until 100 consecutive requests have succeeded, for at most 12 s, and
    the last 100 are the baseline. If its errors explain a missed objective, the experiment is
    inconclusive. It still fails if the error rate or the longest run of errors is significantly
    above the baseline (Fisher's exact test, p < 0.001). With 30 requests, an error rate of a few
    percent often goes unnoticed.
    """
    threshold = thresholds["calm"]
    if not current_inventory.services:
        raise NotEvaluated("there is no Service to probe", remedy=NAME_NAMESPACES)

    active = [
        workload for workload in current_inventory.workloads if current_inventory.wanted(workload)
    ]
    frontends = {}
    for workload in active:
        for frontend in service_frontends.of(current_inventory, workload):
            frontends[str(frontend)] = frontend
    for service in current_inventory.services:
        if subject(service) not in frontends:
            judge.skipped(service, NOT_PROBED)

    # With session affinity, every request from this machine would go to one pod.
    with service_trial(cluster, [*frontends.values()], threshold, keeps_affinity=False) as run:
        wait_at_most(  # after a timeout, the samples show why there are too few
            lambda: all(_has_enough_samples(probe) for _, probe in run.clients),
            goal="every Service has had enough requests for a verdict",
            timeout=threshold.within,
            interval=0.5,
            growth=1.0,
        )

    judge_services(judge, run, threshold)


def _has_enough_samples(probe: Probe) -> bool:
    """Returns whether there are enough samples for a verdict. A probe with a failed request runs for the full time: one
    failure is a large share of a small sample, and a rate near the limit fluctuates."""
    outage = probe.outage()
    objective = probe.objective
    if outage.sent < MIN_REQUESTS or outage.failed:
        return False
    if objective is None or outage.unseen:
        return True

    is_large_enough = objective.budget is None or outage.sent * objective.budget >= MIN_ERROR_BUDGET
    return outage.verdict() is Verdict.PASSED and is_large_enough
