"""Autoscalers under load: requests make an autoscaler add replicas, and it removes them when the load ends.

An autoscaler without metrics does nothing, and only its *ScalingActive* condition shows that.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.services import ServiceTrial, service_trial
from pytest_k8sha.checks.availability.workloads.scaling import scale_down
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.autoscalers import scale_target
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.faults.trial import Stopwatch, run_stopwatches
from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.models.routes import service_frontends
from pytest_k8sha.models.workloads.model import Inventory, Workload, age

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold
    from pytest_k8sha.models.routes.service_frontends import ServiceFrontend

WARMUP_SECONDS = 120.0
"""Seconds for which a new autoscaler may lack metrics. The metrics of a new pod count only after a minute."""

METRICS_TIMEOUT = 30.0
"""Seconds for an older autoscaler to receive metrics again. Its status reflects only its last sync, which runs every 15
s."""

_POLL_INTERVAL = 0.5


@dataclass(eq=False)
class Scaled:
    """An autoscaler under test, with its workload, the frontend that gets the load, and what was observed."""

    scaler: Object
    workload: Workload
    front: ServiceFrontend
    before: int = 0
    """The number of ready replicas before the load."""
    replicas: int = 0
    """The number of ready replicas at the last poll."""
    load: float = 0.0
    """The highest utilization that the autoscaler has reported, as a ratio to its target. Its tolerance is 0.1."""
    inactive: str = ""
    """Why the autoscaler is inactive, from its ScalingActive condition."""
    risen: ObservedTransition = field(default_factory=ObservedTransition)
    """When more replicas were ready, in seconds after the start of the load."""
    fallen: ObservedTransition = field(default_factory=ObservedTransition)
    """When they were removed again, in seconds after the end of the load."""

    @property
    def most(self) -> int:
        """The autoscaler's maxReplicas."""
        return int(self.scaler["spec"]["maxReplicas"])

    @property
    def window(self) -> float:
        """The stabilization window for scaling down, in seconds."""
        return float(scale_down.window(self.scaler))

    def look(self, cluster: Cluster) -> None:
        """Reads the status of the autoscaler, and the number of ready replicas."""
        meta = self.scaler["metadata"]
        self.scaler = cluster.resource("autoscaling/v2", "HorizontalPodAutoscaler").get(
            meta["name"], meta["namespace"]
        )
        resource = cluster.resource(
            self.workload.obj.get("apiVersion", "apps/v1"), self.workload.kind
        )
        workload = resource.get(self.workload.name, self.workload.namespace)
        self.replicas = int(value_at(workload, "status.readyReplicas") or 0)
        active = condition(self.scaler, "ScalingActive")
        if not active:
            self.inactive = "it has not been reconciled yet"
        elif active["status"] == "True":
            self.inactive = ""
        else:
            self.inactive = f"{active['reason']}: {redact_text(active['message'])}"

        self.load = max([self.load, *_utilization_ratios(self.scaler)])

    def stopwatch(self, cluster: Cluster, since: float, limit: float, *, up: bool) -> Stopwatch:
        """Returns the stopwatch that fills ``risen``, or else ``fallen``."""

        def has_scaled() -> bool:
            self.look(cluster)
            return (self.replicas > self.before) == up

        return Stopwatch(has_scaled, (since, since), limit, self.risen if up else self.fallen)


def _cpu_targets(scaler: Object) -> dict[str, float]:
    """Returns the target CPU utilization, as a percentage of the requests, by metric type."""
    targets = {}
    for metric in (scaler.get("spec") or {}).get("metrics") or []:
        resource = metric.get("resource") or metric.get("containerResource") or {}
        utilization = (resource.get("target") or {}).get("averageUtilization")
        if resource.get("name") == "cpu" and utilization:
            targets[str(metric["type"])] = float(utilization)
    return targets


def _utilization_ratios(scaler: Object) -> Iterator[float]:
    """Yields the current CPU utilization of each metric, divided by its target."""
    targets = _cpu_targets(scaler)
    for metric in (scaler.get("status") or {}).get("currentMetrics") or []:
        resource = metric.get("resource") or metric.get("containerResource") or {}
        utilization = (resource.get("current") or {}).get("averageUtilization")
        if resource.get("name") == "cpu" and utilization is not None and metric["type"] in targets:
            yield float(utilization) / targets[metric["type"]]


@check(
    "AVL-HPA-002",
    "An autoscaler adds replicas under load in time, and removes them when the load ends",
    severity="high",
    impact="disrupt",
    why="An autoscaler without metrics does nothing, which goes unnoticed until peak load.",
    remedy="Install a metrics server, set requests for every container, and check the condition ScalingActive.",
    controls=control_sets.CAPACITY,
    requires=["nodes:real"],
    causes=[Cause("autoscaler-cannot-scale")],
)
def check_autoscaling(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check tests each autoscaler that scales on CPU usage. It sends 200 requests a second to the
    workload's Service (or the value of `k8sha.dev/traffic-load`) until more replicas are ready. It
    then stops the load and waits for the original replica count, which takes
    `stabilizationWindowSeconds` (300 s by default). An autoscaler without metrics fails
    immediately, with the autoscaler's message. If its metrics do not show the load, the result is
    inconclusive.
    """
    threshold = thresholds["scale"]
    if not current_inventory.autoscalers:
        raise NotEvaluated("there is no HorizontalPodAutoscaler")

    autoscalers = list(_testable(judge, current_inventory))
    _await_metrics(cluster, autoscalers)
    tested = [autoscaler for autoscaler in autoscalers if _can_scale_up(judge, autoscaler)]
    if not tested:
        return

    started_at = clock.now()
    frontends = [replace(autoscaler.front, rate=autoscaler.front.load) for autoscaler in tested]
    rises = [each.stopwatch(cluster, started_at, threshold.within, up=True) for each in tested]

    # These requests are only load, so they have no availability objective.
    with service_trial(cluster, frontends, replace(threshold, objective_text="")) as run:
        run_stopwatches(rises, goal="the autoscalers have scaled up", interval=_POLL_INTERVAL)

    ended = clock.now()
    loaded = list(_with_full_load(judge, tested, run))
    falls = [
        autoscaler.stopwatch(cluster, ended, autoscaler.window + threshold.within, up=False)
        for autoscaler in loaded
        if autoscaler.risen.hi is not None
    ]
    run_stopwatches(falls, goal="the autoscalers have scaled down", interval=_POLL_INTERVAL)

    for autoscaler in loaded:
        _judge(judge, autoscaler, threshold)


def _await_metrics(cluster: Cluster, autoscalers: list[Scaled]) -> None:
    """Waits until each autoscaler is active, or has had the time to get its metrics."""
    deadline = clock.Deadline(METRICS_TIMEOUT)

    def is_active_or_overdue(autoscaler: Scaled) -> bool:
        created = autoscaler.scaler["metadata"]["creationTimestamp"]
        return not autoscaler.inactive or (deadline.passed and age(created) > WARMUP_SECONDS)

    def poll() -> bool:
        for autoscaler in autoscalers:
            autoscaler.look(cluster)
        return all(map(is_active_or_overdue, autoscalers))

    goal = "the autoscalers have metrics"
    wait_at_most(poll, goal=goal, timeout=WARMUP_SECONDS, interval=_POLL_INTERVAL, growth=1.0)


def _with_full_load(judge: Judge, autoscalers: list[Scaled], run: ServiceTrial) -> Iterator[Scaled]:
    """Yields the autoscalers that got their load or scaled up anyway. Reports the others."""
    for frontend, reason in run.unreached:
        judge.inconclusive(frontend, reason)

    problems = {str(frontend): probe.outage().broken for frontend, probe in run.clients}
    for autoscaler in autoscalers:
        problem = problems.get(str(autoscaler.front))
        if problem and autoscaler.risen.hi is None:
            reason = f"it did not scale up, but its pods may not have got the full load: {problem}"
            judge.inconclusive(autoscaler.scaler, reason)
        elif problem is not None:
            yield autoscaler


def _testable(judge: Judge, inventory: Inventory) -> Iterator[Scaled]:
    """Yields the autoscalers that scale on CPU and whose workload has a Service. Reports the others."""
    for scaler in inventory.autoscalers:
        workload = inventory.indexes.by_name.get(str(scale_target(scaler)))
        frontend = next(iter(service_frontends.of(inventory, workload)), None) if workload else None
        if not _cpu_targets(scaler):
            judge.skipped(
                scaler, "it does not scale on CPU utilization, so requests cannot trigger it"
            )
        elif workload is not None and not workload.replicas:
            judge.skipped(scaler, "its target is scaled to 0")
        elif workload is None or frontend is None:
            judge.inconclusive(
                scaler, "no Service routes to its workload, so it cannot be put under load"
            )
        else:
            yield Scaled(scaler, workload, frontend)


def _can_scale_up(judge: Judge, autoscaler: Scaled) -> bool:
    """Records the initial replica count, and returns whether load could raise it. Reports why not."""
    autoscaler.before = autoscaler.replicas
    name = Subject(autoscaler.scaler)
    if autoscaler.inactive:
        observation = f"it does nothing: ScalingActive is not True: {autoscaler.inactive}"
        rule = "an autoscaler gets the metrics of its pods"
        remedy = "check that a metrics server serves metrics.k8s.io, and set resource requests for every container"
        judge.failed(name, seen=observation, rule=rule, remedy=remedy, code="scaling-inactive")
    elif autoscaler.before >= autoscaler.most:
        judge.inconclusive(
            name,
            f"it is already at maxReplicas ({autoscaler.before}): find out why before adding load",
        )
    else:
        return True
    return False


def _judge(judge: Judge, autoscaler: Scaled, threshold: TrialThreshold) -> None:
    """Checks the time that the autoscaler took to scale up and, if it did, to scale down."""
    name = Subject(autoscaler.scaler)
    limit = threshold.within
    load = f"{autoscaler.front.load:g} requests per second were {100 * autoscaler.load:.0f} % of its target"
    rule = f"load adds replicas within {limit:g} s ({threshold.source}), and they are removed when it ends"
    # By default, an autoscaler ignores a utilization within 10 % of its target.
    if autoscaler.risen.hi is None and autoscaler.load <= 1.1:
        annotation = f"the annotation {service_frontends.LOAD} of {autoscaler.front}"
        judge.inconclusive(
            name, f"{load}: too little load; set {annotation} to a request rate that loads its pods"
        )
        return

    scale_up = MeasuredDuration.until(
        autoscaler.risen, name, "load", "more replicas", limit, f"{name} adds a replica"
    )
    rise = autoscaler.risen.describe(f"scaled above {autoscaler.before} ready replicas")
    scale_up.judge(judge, seen=f"{load}: {rise}", rule=rule)
    if autoscaler.risen.hi is not None:
        goal = autoscaler.window + limit
        metric = f"{name} takes them away"
        fall = MeasuredDuration.until(
            autoscaler.fallen, name, "the load ends", "fewer replicas", goal, metric
        )
        window = f"its stabilization window of {autoscaler.window:g} s"
        fall.judge(
            judge,
            seen=f"{autoscaler.fallen.describe('scaled down')}, including {window}",
            rule=rule,
        )
