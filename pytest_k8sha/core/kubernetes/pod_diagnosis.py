"""Says why a pod is down, from its status and its events. Sends no request.

`diagnose` answers for one pod, `failures_of` returns only what has failed, and `of_creation` says why a workload
lacks pods. `models.diagnosis` adds the causes that other objects show, such as a node or a claim.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.conditions import condition, conditions_of
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.events import events_about, last_seen, latest
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.kubernetes.objects import annotations_of, is_being_deleted, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_references
from pytest_k8sha.core.kubernetes.pod_status import (
    CANNOT_START,
    IMAGE_ERRORS,
    PERMANENT_IMAGE_ERRORS,
    SIGNATURE_ERROR,
    all_container_statuses,
    container_statuses,
    in_crash_loop,
    is_serving,
    is_terminated,
    last_termination,
)
from pytest_k8sha.core.kubernetes.rollouts import max_unavailable, replica_counts, uses_recreate
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.safety.free_text import mask_output, redact_text

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

SOON = 10.0
"""Seconds after which a failure that is often transient, such as a full quota, is considered permanent."""
NEVER = math.inf
"""For a failure that may resolve at any time, such as a missing Secret that an operator is about to create."""
SETTLED = 5.0
"""Seconds after a pod starts during which its containers may crash because DNS and Services are not available yet."""


_REFUSED = re.compile(
    "not found|does not exist|denied|unauthorized|authorization failed|manifest unknown|no match for platform"
    "|403 Forbidden|no basic auth credentials",
    re.IGNORECASE,
)
"""Matches a registry's response that the image does not exist or requires authentication."""
# Matches the runtime's error for a command that cannot be executed.
_UNSTARTABLE = re.compile(
    r"executable file not found|no such file or directory|permission denied|exec format error"
)
_FINAL = re.compile(
    r"denied the request|violates PodSecurity|is forbidden: (maximum|minimum)|is invalid"
)
"""Matches a permanent rejection of a pod by a webhook, a policy, a LimitRange or API validation."""
_SCALING = ("TriggeredScaleUp", "Nominated")
"""The events by which cluster-autoscaler and Karpenter announce a new node."""


class Cause(Enum):
    """What keeps a pod from serving."""

    NOT_CREATED = auto()
    """A quota, a policy or a webhook refuses the pods of a workload."""
    UNSCHEDULED = auto()
    REJECTED = auto()
    """The kubelet has failed the pod without starting a container."""
    IMAGE = auto()
    CONFIGURATION = auto()
    """The kubelet cannot configure a container, as when a Secret is missing."""
    CRASH = auto()
    """A container keeps ending, or the runtime cannot start it."""
    EXITED = auto()
    """A container has failed, and is not restarted."""

    # With these causes nothing has failed for certain, so `failures_of` does not return them.
    VOLUME = auto()
    NOT_READY = auto()
    """A container runs, and is not ready or has not finished."""
    STARTING = auto()
    TERMINATING = auto()


@dataclass(frozen=True)
class Diagnosis:
    """Why a pod is down. Waiting cannot help once that has lasted for ``timeout`` seconds."""

    cause: Cause
    subject: str
    reason: str
    """The name that Kubernetes gives it, such as ``ErrImagePull``."""
    evidence: str = field(default="", repr=False)
    """What the cluster says. It can quote a command, a variable or a program's output, so show `message`."""
    remedy: str = ""
    timeout: float = NEVER
    pod: str = ""
    """Empty unless the log of ``container`` has details."""
    container: str = ""
    image: str = ""
    """The image that cannot be pulled, if that is the cause."""
    summary: str = ""
    """What the fields of the status show, such as an exit code. It has no free text."""

    @property
    def message(self) -> str:
        """The summary and the redacted evidence."""
        if self.reason == "Unschedulable":  # the scheduler names only resources and taints
            return _joined(self.summary, self.evidence)
        return _joined(self.summary, redact_text(self.evidence))

    @property
    def own_message(self) -> str:
        """Like `message`, for a pod that the test has deployed itself. Only secrets are masked."""
        return _joined(self.summary, mask_output(self.evidence))

    def describe(self, *, is_own: bool = False) -> str:
        return _joined(self.subject, self.reason, self.own_message if is_own else self.message)

    def __str__(self) -> str:
        return self.describe()


def _joined(*parts: str) -> str:
    return ": ".join(filter(None, parts))


def diagnose(
    pod: Object, neighbours: Sequence[Object] = (), events: Sequence[Object] = ()
) -> Diagnosis:
    """Returns the first failure of a pod, or else what it still waits for. For the arguments, see `failures_of`."""
    failure = next(failures_of([pod], neighbours, events), None)
    return failure or _of_waiting(pod, events)


def failures_of(
    pods: Iterable[Object], neighbours: Sequence[Object] = (), events: Sequence[Object] = ()
) -> Iterator[Diagnosis]:
    """Yields the failures of one workload's pods. ``neighbours`` are the other pods of the namespace, which a crashing
    container may depend on. ``events`` are the events of the namespace."""
    for pod in pods:
        if is_serving(pod) or is_being_deleted(pod):
            continue

        unscheduled = of_scheduling(pod, neighbours, events)
        if unscheduled:
            yield unscheduled

        status = pod.get("status") or {}
        if status.get("phase") == "Failed" and not status.get("containerStatuses"):
            reason = status.get("reason", "Failed")
            message = status.get("message", "")
            yield Diagnosis(Cause.REJECTED, _subject(pod), reason, message, timeout=0.0)

        for container in all_container_statuses(pod):
            failure = of_container(pod, container, neighbours, events)
            if failure:
                yield failure


def _subject(pod: Object, container: str = "") -> str:
    if container:
        return f"pod {name_of(pod)}, container {container}"
    return f"pod {name_of(pod)}"


def spec_of(pod: Object, status: Mapping[str, Any]) -> Object:
    """Returns the spec of the container that has this status; empty for an ephemeral container."""
    specs = all_containers(pod["spec"])
    return next((dict(spec) for spec in specs if spec["name"] == status["name"]), {})


def of_container(
    pod: Object,
    status: Mapping[str, Any],
    neighbours: Sequence[Object] = (),
    events: Sequence[Object] = (),
) -> Diagnosis | None:
    """Returns why the container with this status does not run; None if nothing has failed so far."""
    if in_crash_loop(status):
        return of_crash(pod, status, neighbours)

    waiting = value_at(status, "state.waiting") or {}
    reason = waiting.get("reason", "")
    if reason in IMAGE_ERRORS:
        return _of_image(pod, status, events)
    if reason in {"RunContainerError", "CreateContainerError"}:
        return of_crash(pod, status, neighbours, reason)

    if reason in CANNOT_START:
        name = status["name"]
        message = waiting.get("message", "")
        remedy = "correct the cause that `kubectl describe pod` shows"
        if reason == "CreateContainerConfigError":
            remedy = "create the missing object in the namespace of the pod"
        return Diagnosis(
            Cause.CONFIGURATION, _subject(pod, name), reason, message, remedy, container=name
        )

    ended = value_at(status, "state.terminated") or {}
    if ended.get("exitCode") and pod["spec"].get("restartPolicy") == "Never":
        may_be_replaced = pod["metadata"].get("ownerReferences")
        return Diagnosis(
            Cause.EXITED,
            _subject(pod, status["name"]),
            reason=ended.get("reason", "Error"),
            evidence=ended.get("message", ""),
            remedy="the log has the cause",
            timeout=NEVER if may_be_replaced else 0.0,
            pod=name_of(pod),
            container=status["name"],
            summary=_describe_termination(ended),
        )
    return None


def _of_image(pod: Object, status: Mapping[str, Any], events: Sequence[Object]) -> Diagnosis:
    waiting = status["state"]["waiting"]
    reason = waiting["reason"]
    message = waiting.get("message", "")
    name = status["name"]

    # Kubelets before 1.32 do not repeat the cause.
    if reason == "ImagePullBackOff" and ": " not in message:
        pulls = [event for event in events if "pull image" in event.get("message", "")]
        message = latest(pod, pulls, "Failed", container=name).get("message", message)

    spec = spec_of(pod, status)
    image = str(spec.get("image") or status.get("image", ""))
    timeout = 0.0 if _is_image_refused(reason, message, image) else NEVER
    remedy = signature_remedy(image) if reason == SIGNATURE_ERROR else _image_remedy(spec)
    subject = _subject(pod, name)
    return Diagnosis(
        Cause.IMAGE, subject, reason, message, remedy, timeout, container=name, image=image
    )


def _is_image_refused(reason: str, message: str, image: str) -> bool:
    """Whether a container's image error is final. After any other, the kubelet's next attempt may get the image."""
    if reason in PERMANENT_IMAGE_ERRORS or reason == SIGNATURE_ERROR:
        return True

    # The runtime passes on the registry's answer only as text, in which the name of the image could match too.
    name = re.escape(split_image(image).path)
    return bool(_REFUSED.search(re.sub(rf"\b{name}\b", "", message)))


def of_crash(
    pod: Object,
    status: Mapping[str, Any],
    neighbours: Sequence[Object] = (),
    reason: str = "CrashLoopBackOff",
) -> Diagnosis:
    """Returns the failure of a container that crashes, or that the runtime cannot start."""
    last = last_termination(status)
    messages = [last.get("message")]
    if reason != "CrashLoopBackOff":  # its message only gives the delay
        messages.append(value_at(status, "state.waiting.message"))
    evidence = " ".join(dict.fromkeys(filter(None, messages)))

    # With the reason Error the program has run, and the text may be its own output.
    if _UNSTARTABLE.search(evidence) and last.get("reason") != "Error":
        remedy = "correct `command` and `args`, or build the image for the nodes' CPU architecture"
        is_permanent = True
    else:
        remedy = "read the cause in the container's log from before its last restart (`kubectl logs --previous`)"
        if not last:  # it has never run, so it has no log
            remedy = "correct the cause that `kubectl describe pod` shows"

        owner_kinds = [owner.get("kind") for owner in owner_references(pod)]
        is_permanent = (
            "Job" not in owner_kinds
            and status.get("restartCount", 0) > 0
            and _started_after_neighbours(pod, last, neighbours)
        )

    return Diagnosis(
        Cause.CRASH,
        _subject(pod, status["name"]),
        reason,
        evidence,
        remedy,
        timeout=0.0 if is_permanent else NEVER,
        pod=name_of(pod),
        container=status["name"],
        summary=_describe_termination(last),
    )


def _describe_termination(terminated: Mapping[str, Any]) -> str:
    if not terminated:
        return ""

    text = f"ended with exit code {terminated.get('exitCode')}"
    if terminated.get("reason") == "OOMKilled":
        return f"{text} (OOMKilled: it used more memory than its limit)"
    return text


def _started_after_neighbours(
    crashed: Object, last: Mapping[str, Any], neighbours: Sequence[Object]
) -> bool:
    """Whether everything else had already started when the container last started. Only then can its crash not be
    due to a dependency that was still missing."""
    began = seconds_of(last["startedAt"]) if last.get("startedAt") else 0.0
    pod_start = crashed["status"].get("startTime") or crashed["metadata"]["creationTimestamp"]
    if began < seconds_of(pod_start) + SETTLED:
        return False

    for pod in neighbours:
        ready = condition(pod, "Ready")
        if is_terminated(pod) or ready.get("status") == "True":
            if ready.get("lastTransitionTime") and seconds_of(ready["lastTransitionTime"]) > began:
                return False
        elif not any(in_crash_loop(status) for status in container_statuses(pod)):
            return False  # it is still starting
    return True


def signature_remedy(image: str) -> str:
    """Returns the remedy for an image that the signature policy of a node rejects."""
    return (
        f"sign {image} with a key that the signature policy of the node accepts, and publish the signature where "
        "the node reads it (see /etc/containers/registries.d on the node)"
    )


def _image_remedy(spec: Mapping[str, Any]) -> str:
    image = str(spec.get("image", "the image"))
    if spec.get("imagePullPolicy") != "Always":
        return (
            f"push {image} to its registry, correct its name, or build it on this machine: an image of the container "
            "engine is copied to a kind cluster when a manifest that names it is applied"
        )

    advice = (
        f"the registry is asked for {image} although the node may have it; "
        "set imagePullPolicy: IfNotPresent"
    )
    if split_image(image).is_latest:
        return (
            f"its imagePullPolicy is Always, the default of the tag latest: {advice}, "
            "or give the image another tag"
        )
    return f"its imagePullPolicy is Always: {advice}"


def of_scheduling(
    pod: Object, neighbours: Sequence[Object] = (), events: Sequence[Object] = ()
) -> Diagnosis | None:
    """Returns why the scheduler gives a pod no node; None if it has one, or if the scheduler has not decided yet.

    The failure is not permanent while a node or a volume may still appear, or a terminating pod may make room.
    """
    scheduled = condition(pod, "PodScheduled")
    if scheduled.get("status") != "False":
        return None

    message = without_preemption(scheduled.get("message", ""))
    transient = latest(pod, events, *_SCALING) or any(
        part in message
        for part in ("PersistentVolumeClaim", "persistentvolumeclaim", "not-ready", "unreachable")
    )
    pods_terminating = any(is_being_deleted(other) for other in neighbours)
    remedy = "compare the pod's requests, nodeSelector, affinity and tolerations with the nodes, or add nodes"
    timeout = NEVER if transient or pods_terminating else SOON
    reason = scheduled.get("reason", "Unschedulable")
    return Diagnosis(Cause.UNSCHEDULED, _subject(pod), reason, message, remedy, timeout)


def without_preemption(message: str) -> str:
    """Returns the scheduler's message without its attempts to make room, which do not explain the failure."""
    return message.partition(" preemption:")[0].partition(" no new claims to deallocate")[0]


def _frees_quota(owner: Object) -> bool:
    """Whether a Deployment's update may delete old pods first. The ReplicaSet then retries with a growing backoff, and
    reports the exceeded quota until it succeeds."""
    if owner["kind"] != "Deployment":  # its ReplicaSets have the annotation too
        return False
    if annotations_of(owner).get("deployment.kubernetes.io/revision", "1") == "1":
        return False
    spec = owner.get("spec") or {}
    if uses_recreate(spec):  # the old pods were gone before the first new one was refused
        return False
    return max_unavailable("Deployment", spec, replica_counts(owner).desired) > 0


def of_creation(
    owner: Object,
    pods: Iterable[Object],
    neighbours: Sequence[Object] = (),
    events: Sequence[Object] = (),
) -> Diagnosis | None:
    """Returns why a workload's controller cannot create its pods: a quota, a policy or a webhook."""
    message = _refusal(owner, pods, events)
    if not message:
        return None

    if "exceeded quota" in message:
        remedy = "raise the ResourceQuota of the namespace, or lower what the pods request"
        leaving = any(is_being_deleted(pod) for pod in neighbours)
        timeout = NEVER if leaving or _frees_quota(owner) else SOON
    else:
        remedy = "change the pod template, or the rule that the message names"
        timeout = 0.0 if _FINAL.search(message) else NEVER

    subject = f"{owner['kind']} {name_of(owner)}"
    return Diagnosis(Cause.NOT_CREATED, subject, "FailedCreate", message, remedy, timeout)


def _refusal(owner: Object, pods: Iterable[Object], events: Sequence[Object]) -> str:
    failure = condition(owner, "ReplicaFailure")
    if failure:
        return str(failure.get("message", "")) if failure.get("status") == "True" else ""

    # A StatefulSet, DaemonSet or Job only has events. A pod that was created later shows that one is out of date.
    event = latest(owner, events, "FailedCreate")
    if not event:
        return ""
    if any(seconds_of(pod["metadata"]["creationTimestamp"]) >= last_seen(event) for pod in pods):
        return ""
    return str(event.get("message", ""))


def _of_waiting(pod: Object, events: Sequence[Object]) -> Diagnosis:
    """Returns what a pod waits for, although nothing has failed."""
    subject = _subject(pod)
    if is_being_deleted(pod):
        finalizers = ", ".join(pod["metadata"].get("finalizers") or [])
        summary = finalizers and f"finalizers {finalizers}"
        return Diagnosis(Cause.TERMINATING, subject, "Terminating", summary=summary)

    # Init containers come first, and the containers after them wait for them.
    statuses = all_container_statuses(pod)
    running = [status for status in statuses if "running" in (status.get("state") or {})]
    for status in running:
        if not status.get("ready"):
            return _of_unready_container(pod, status, events)

    if running and is_serving(pod):
        name = running[0]["name"]
        reason = "it is still running"
        return Diagnosis(Cause.NOT_READY, subject, reason, pod=name_of(pod), container=name)

    warning = None if running else (of_volumes(pod, events) or of_last_warning(pod, events))
    if warning:
        return warning

    waiting = [value_at(status, "state.waiting.reason") for status in statuses]
    unmet = [each for each in conditions_of(pod) if each.get("status") != "True"]
    reasons = [*waiting, *(each.get("reason") for each in unmet), value_at(pod, "status.phase")]
    reason = next(filter(None, reasons), "Pending")
    evidence = value_at(pod, "status.message") or (unmet[0].get("message", "") if unmet else "")
    return Diagnosis(Cause.STARTING, subject, reason, evidence)


def of_volumes(pod: Object, events: Sequence[Object]) -> Diagnosis | None:
    """Returns why a volume cannot be attached or mounted. That shows only in events, and not in the pod's status."""
    event = latest(pod, events, "FailedAttachVolume", "FailedMount")
    # A pod gets its address after its volumes, so the event is then out of date.
    if not event or value_at(pod, "status.podIP"):
        return None

    remedy = "check that the volume exists, and that no other node still has it attached"
    return Diagnosis(Cause.VOLUME, _subject(pod), event["reason"], event.get("message", ""), remedy)


def of_last_warning(obj: Object, events: Sequence[Object]) -> Diagnosis | None:
    """Returns the last warning about an object of any kind, if there is one."""
    warning = _last_warning(obj, events)
    if not warning:
        return None

    subject = _subject(obj) if obj.get("kind", "Pod") == "Pod" else f"{obj['kind']} {name_of(obj)}"
    reason = warning.get("reason", "Warning")
    return Diagnosis(Cause.STARTING, subject, reason, warning.get("message", ""))


def _last_warning(obj: Object, events: Sequence[Object], container: str = "") -> Object:
    warnings = (event for event in events if event.get("type") == "Warning")
    return next(iter(events_about(obj, warnings, container)), {})


def _of_unready_container(pod: Object, status: Object, events: Sequence[Object]) -> Diagnosis:
    name = status["name"]
    spec = spec_of(pod, status)
    probe = "readinessProbe"
    if "startupProbe" in spec and not status.get("started"):
        probe = "startupProbe"

    if probe in spec:
        reason = f"its {probe} has not succeeded"
        remedy = f"compare the {probe} with what the container serves, or allow a longer timeout"
    else:
        is_init = spec in (pod["spec"].get("initContainers") or [])
        reason = "this init container has not ended" if is_init else "it is not ready"
        remedy = ""

    # An earlier warning about the whole pod, such as that it had no node, no longer applies.
    of_containers = [event for event in events if value_at(event, "involvedObject.fieldPath")]
    evidence = _last_warning(pod, of_containers, name).get("message", "")
    subject = _subject(pod, name)
    return Diagnosis(
        Cause.NOT_READY, subject, reason, evidence, remedy, pod=name_of(pod), container=name
    )
