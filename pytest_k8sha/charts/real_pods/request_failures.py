"""Says why a request failed during a step, and whether the new version is at fault.

An upgrade shows how the new version starts, and a rollback shows how it stops. The other half of each step is the old
version's, which no change to the chart can correct any more.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from pytest_k8sha.charts.real_pods.observations import Reason
from pytest_k8sha.charts.real_pods.service_requests import container_behind
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.rollouts import max_unavailable, uses_recreate
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.systems.helm.releases.objects import pods_of

if TYPE_CHECKING:
    from pytest_k8sha.charts.real_pods.timeline import PodTimes
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

_LAG = 5.0
"""Seconds by which the routing rules of a busy node can follow a change of a pod."""
_LEAD = 5.0
"""Seconds by which they can precede our sight of it, on a busy machine."""
_SAME_TIME = 0.1
"""Seconds within which the order of two changes is unknown, because one list of the pods showed both."""
_PROBE_PERIOD = 10.0
"""Seconds in which a readiness probe notices, by default, that a dependency is back."""

NO_RECOVERY = Reason(
    "they keep failing after the rollout",
    "no-recovery",
    "Make the Service select only the pods that serve it, and set its targetPort to the port on which they listen.",
)
_NO_READINESS = Reason(
    "the new version's pods have no readiness probe, so they get requests before they listen",
    "no-readiness-probe",
    "Add a readinessProbe for the Service's target port to the container.",
)
_NO_PRE_STOP = Reason(
    "the new version's pods have no preStop hook, so they stop while they still get requests",
    "no-pre-stop",
    "Add lifecycle: {preStop: {sleep: {seconds: 5}}} to the container, and keep terminationGracePeriodSeconds above "
    "that.",
)
_NO_POD = Reason(
    "it had no ready pod for a while",
    "no-ready-pod",
    "Use the strategy RollingUpdate with maxUnavailable: 0, and keep the workload's name and the Service's selector. "
    "If the gap is intended, record it with `k8sha accept`.",
)
_UNKNOWN = Reason(
    "a pod did not answer while it was an endpoint",
    "requests-fail",
    "Make the readinessProbe succeed only when the program serves requests, and let the preStop hook wait longer.",
)
_SINGLE = Reason("its only pod stops before the next one starts")
_DEPENDENCY = Reason("the only pod of another workload was being replaced")
_OLD_STOP = Reason("the old version's pods stop while they still get requests")
_OLD_START = Reason("the old version's pods get requests before they listen")
_OLD_STRATEGY = Reason("the old version stops all pods at once")


class Rollout:
    """The pods behind one port of a Service during one step."""

    def __init__(self, step: ReleaseStep, service: Key, port: int, pods: list[PodTimes]) -> None:
        self._step = step
        self._is_upgrade = step.name is StepName.UPGRADE
        self._services = step.before.objects[service], step.after.objects[service]
        self._port = port

        endpoints = [times for times in pods if times.ready and self._container(times)]
        self._jobs = [times for times in endpoints if _runs_to_completion(times.pod)]
        self._servers = [times for times in endpoints if times not in self._jobs]
        self._starting = [times for times in self._servers if times.is_new]
        self._stopping = [times for times in self._servers if times.deleted < math.inf]
        self._other_gaps = self._gaps([times for times in pods if times not in endpoints])

    def explain(self, sample: Sample) -> Reason:
        start = sample.sent - _LAG
        end = sample.sent + _LEAD
        had_no_pod = self._lacks_pod_within(start, end)
        has_stopped = any(times.deleted <= sample.done + _LEAD for times in self._stopping)
        has_expected_gap = bool(self._stopping) and self._is_single()
        if has_expected_gap and had_no_pod:
            return _SINGLE

        for job in self._jobs:
            if job.is_ready_within(start, end):
                return self._of_job(job.pod)

        # Without a readiness probe, the gap lasts beyond the time at which the next pod is ready.
        if has_expected_gap:
            return _SINGLE

        # A program whose database is away answers with an error, or stops being ready.
        in_other_gap = any(first <= end and start <= last for first, last in self._other_gaps)
        became_unready = had_no_pod and not self._stops_all()
        if in_other_gap and (sample.outcome is RequestOutcome.ERROR or became_unready):
            return _DEPENDENCY

        if had_no_pod:
            return _NO_POD if self._is_upgrade else _OLD_STRATEGY

        is_starting = any(times.is_ready_within(start, end) for times in self._starting)
        is_stopping = has_stopped and any(start <= times.gone for times in self._stopping)
        if self._is_upgrade:
            return self._of_upgrade(is_starting=is_starting, is_stopping=is_stopping)
        return self._of_rollback(is_starting=is_starting, is_stopping=is_stopping)

    def _of_upgrade(self, *, is_starting: bool, is_stopping: bool) -> Reason:
        old_hook = self._shutdown(self._stopping)
        new_hook = self._shutdown(self._starting)
        lacks_probe = is_starting and not self._readiness(self._starting)

        # One pod starts as another stops, so the time cannot tell them apart. A version that corrects the old
        # one's part gets the benefit of the doubt.
        if is_stopping and new_hook and new_hook != old_hook:
            return _OLD_STOP
        if lacks_probe:
            return _NO_READINESS
        return _OLD_STOP if is_stopping and not old_hook else _UNKNOWN

    def _of_rollback(self, *, is_starting: bool, is_stopping: bool) -> Reason:
        old_probe = self._readiness(self._starting)
        new_probe = self._readiness(self._stopping)
        lacks_hook = is_stopping and not self._shutdown(self._stopping)

        if is_starting and not old_probe:
            return _OLD_START
        if lacks_hook:
            return _NO_PRE_STOP
        return _OLD_START if is_starting and new_probe and new_probe != old_probe else _UNKNOWN

    def _of_job(self, pod: Object) -> Reason:
        owner = owner_of(pod)
        name = f"the pod of {owner['kind']} {owner['name']}" if owner else f"Pod {name_of(pod)}"
        if not self._is_upgrade:  # a rollback runs the hooks of the old version
            return Reason(f"in the old version, it also selects {name}")

        remedy = f"Give {name} labels that the Service's selector does not match."
        return Reason(f"it also selects {name}, which does not serve them", "selects-job", remedy)

    def _container(self, times: PodTimes) -> Object:
        """Returns the container that gets requests, before or after the step; empty if the pod gets none."""
        for service in self._services:
            container = container_behind(service, self._port, times.pod)
            if container:
                return container
        return {}

    def _readiness(self, pods: list[PodTimes]) -> object:
        """Returns what delays the first request to these pods; None if nothing does."""
        container = self._container(pods[0]) if pods else {}
        return container.get("readinessProbe") or container.get("startupProbe")

    def _shutdown(self, pods: list[PodTimes]) -> object:
        """Returns what delays the end of these pods; None if nothing does."""
        container = self._container(pods[0]) if pods else {}
        hook = value_at(container, "lifecycle.preStop")
        if not hook:
            return None
        return hook, pods[0].pod["spec"].get("terminationGracePeriodSeconds")

    def _lacks_pod_within(self, start: float, end: float) -> bool:
        """Whether the Service had no ready pod at some time in this period."""
        _, service = self._services
        selected = [
            times for times in self._servers if container_behind(service, self._port, times.pod)
        ]
        periods = sorted(period for times in selected for period in times.ready)

        # Nothing is known about the time before the recording, when the Service answered.
        recorded_from = min((times.first_ready for times in self._servers), default=start)
        covered = max(start, recorded_from)
        for first, last in periods:
            if first <= covered + _SAME_TIME:
                covered = max(covered, last)
        return covered < end

    def _stops_all(self) -> bool:
        """Whether each pod was deleted before the first new one was ready."""
        first_ready = min((times.first_ready for times in self._starting), default=math.inf)
        return all(times.deleted < first_ready for times in self._servers if not times.is_new)

    def _is_single(self) -> bool:
        """Whether the Service has one pod, whose controller is meant to stop it before it starts the next."""
        before = [times for times in self._servers if not times.is_new]
        after = [times for times in self._servers if times not in self._stopping]
        if 1 not in {len(before), len(after)}:
            return False

        for deployment in self._step.after.of_release("Deployment").values():
            if pods_of(deployment, [times.pod for times in after]):
                return _allows_gap(deployment)
        return True

    def _gaps(self, pods: list[PodTimes]) -> list[tuple[float, float]]:
        """Returns the periods in which a workload with one replica had no ready pod."""
        gaps = []
        for workload in self._step.after.workloads().values():
            own = [times for times in pods if times.ready and pods_of(workload, [times.pod])]
            deletions = [times.deleted for times in own if not times.is_new]
            starts = [times.first_ready for times in own if times.is_new]
            if len(deletions) == 1 and starts and deletions[0] < min(starts):
                gaps.append((deletions[0], min(starts) + _PROBE_PERIOD))
        return gaps


def _runs_to_completion(pod: Object) -> bool:
    return bool(pod["spec"]["restartPolicy"] != "Always")


def _allows_gap(deployment: Object) -> bool:
    spec = deployment["spec"]
    return uses_recreate(spec) or max_unavailable("Deployment", spec, spec["replicas"]) > 0
