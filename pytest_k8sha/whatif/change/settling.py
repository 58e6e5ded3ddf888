"""Waits until the controllers and the scheduler of the copy have finished with a change."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import condition, is_observed, is_ready
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving, is_terminated
from pytest_k8sha.core.kubernetes.rollouts import is_settled, replica_counts
from pytest_k8sha.core.wait import report_wait
from pytest_k8sha.models.workloads.workload import KINDS
from pytest_k8sha.whatif.change import binding

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

_KINDS = {
    "apps/v1": ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"),
    "v1": ("Pod", "PersistentVolumeClaim", "ResourceQuota"),
}
_POLICY_REFRESH = 1.5
"""Seconds. The API server reloads admission policies once a second."""
_RETRY = 12.0
"""Seconds without progress after which a blocked rollout is stuck. The scheduler retries within 10 seconds."""
_STALL = 120.0
"""Seconds without progress after which the rehearsal gives up on an object that is still being processed."""
_TIMEOUT = 1800.0


class Progress:
    """The workloads of the copy at one time."""

    def __init__(self, client: Client) -> None:
        listed = (
            client.resource(version, kind).list()
            for version, kinds in _KINDS.items()
            for kind in kinds
        )
        self.objects = {Key.of(obj): obj for objects in listed for obj in objects}
        self._children: defaultdict[str, list[Object]] = defaultdict(list)
        for obj in self.objects.values():
            self._children[owner_of(obj).get("uid", "")].append(obj)

        events = client.resource("v1", "Event").list(fields="reason=FailedCreate")
        self._failures = {event["involvedObject"].get("uid"): event["message"] for event in events}

    def unfinished(self, before: Mapping[Key, Object]) -> dict[Key, str]:
        """Returns the workloads that the change left incomplete, each with what blocks it; empty if nothing does."""
        unfinished = {}
        for key, obj in self.objects.items():
            if key.kind not in KINDS or _has_finished(obj):
                continue

            # One that was incomplete before, and is unchanged, is not the change's doing.
            old = before.get(key)
            if old is None or _has_finished(old) or old["spec"] != obj["spec"]:
                unfinished[key] = self._obstacle(obj, before)
        return unfinished

    def busy(self, before: Mapping[Key, Object]) -> Iterator[Key]:
        """The objects that a controller or the scheduler has yet to process."""
        yield from (key for key, obstacle in self.unfinished(before).items() if not obstacle)
        for key, obj in self.objects.items():
            old = before.get(key)
            owner = owner_of(obj)
            if key.kind == "Pod":
                is_new = not old or _uid(old) != _uid(obj)
                is_busy = is_new and not (
                    is_ready(obj) or is_terminated(obj) or _pending_reason(obj)
                )
                is_terminating = is_being_deleted(obj) and not obj["metadata"].get("finalizers")
                is_busy |= is_terminating and (is_new or is_serving(old or obj))
            elif key.kind == "ResourceQuota":
                is_busy = value_at(obj, "spec.hard") != value_at(obj, "status.hard")
            elif key.kind == "PersistentVolumeClaim":
                pod = (
                    Key("", "Pod", key.namespace, owner["name"])
                    if owner.get("kind") == "Pod"
                    else None
                )
                # The claim of an ephemeral volume waits for the garbage collector once its pod is gone.
                is_busy = pod is not None and pod not in self.objects and not is_being_deleted(obj)
            else:
                is_busy = not is_observed(obj) and (not old or old["spec"] != obj["spec"])

            if is_busy:
                yield key

    def _obstacle(self, workload: Object, before: Mapping[Key, Object]) -> str:
        """Returns why the rollout of a workload does not continue; empty if no reason is visible."""
        failure = condition(workload, "ReplicaFailure").get("message")
        if failure:
            return str(failure)

        pods = self._pods_of(workload)
        for pod in pods:
            reason = _pending_reason(pod)
            if reason:
                return reason

        # StatefulSets and DaemonSets report a rejected pod only in an event.
        failure = self._failures.get(_uid(workload))
        if failure:
            return str(failure)

        for pod in pods:
            old = before.get(Key.of(pod))
            if old and _uid(old) == _uid(pod) and not (is_serving(old) or is_terminated(old)):
                return f"pod {name_of(old)} was not ready before the change"
        return ""

    def _pods_of(self, workload: Object) -> list[Object]:
        """Returns the pods that a workload owns, directly or through its ReplicaSets."""
        pods = []
        for owner in (workload, *self._children[_uid(workload)]):
            pods += [child for child in self._children[_uid(owner)] if child["kind"] == "Pod"]
        return pods


def wait(client: Client, before: Mapping[Key, Object]) -> dict[Key, str]:
    """Returns the rollouts that are stuck, each with the reason. Raises `Inconclusive` if the copy does not settle."""
    deadline = clock.Deadline(_TIMEOUT)
    last_seen = None
    while True:
        progress = Progress(client)
        for key, obj in progress.objects.items():
            if key.kind == "PersistentVolumeClaim" and value_at(obj, "status.phase") == "Pending":
                binding.bind(client, obj)

        busy = next(progress.busy(before), None)
        stuck = progress.unfinished(before)
        # Any change to this counts as progress, and starts the quiet period again.
        current = (
            busy,
            {*stuck},
            {(_uid(obj), is_serving(obj)) for obj in progress.objects.values()},
        )
        if current != last_seen:
            when_idle = _RETRY if stuck else _POLICY_REFRESH
            last_seen = current
            quiet = clock.Deadline(_STALL if busy else when_idle)
        if quiet.passed and not busy:
            return stuck
        if quiet.passed or deadline.passed:
            raise Inconclusive(
                f"the copy did not settle after the change: {busy or 'a pod'} is still in progress"
            )

        report_wait("the copy settles after the change", deadline)
        # Each attempt lists all workloads. If they have all finished, one more shows whether that still holds.
        is_finished = not (busy or stuck)
        interval = quiet.left if is_finished else max(0.5, deadline.spent / 4)
        clock.pause(min(interval, quiet.left, 2.0))


def _uid(obj: Object) -> str:
    return str(obj["metadata"]["uid"])


def _has_finished(workload: Object) -> bool:
    """Whether a workload is paused, or its rollout has settled and its surplus pods have freed their resources."""
    surplus = (value_at(workload, "status.replicas") or 0) - replica_counts(workload).desired
    if surplus > 0 and not value_at(workload, "spec.paused"):
        return False
    return is_settled(workload)


def waits_for_add_on(pod: Object) -> bool:
    """Whether a pod has a scheduling gate or another scheduler, neither of which the copy handles."""
    return (
        bool(pod["spec"].get("schedulingGates"))
        or pod["spec"].get("schedulerName") != "default-scheduler"
    )


def _pending_reason(pod: Object) -> str:
    """Returns why a pod has no node; empty if it has one, or if the scheduler has not decided yet."""
    if pod["spec"].get("nodeName"):
        return ""

    failure = pod_diagnosis.of_scheduling(pod)
    if failure and failure.evidence:
        return f"a pod stays Pending: {failure.evidence.rstrip('.,')}"
    return "a pod waits for its scheduler" if waits_for_add_on(pod) else ""
