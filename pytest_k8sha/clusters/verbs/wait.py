"""Waits for an object, and fails early once the condition can no longer be met."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.schemas import Schema
from pytest_k8sha.clusters.verbs import condition_types, unmatchable
from pytest_k8sha.clusters.verbs.container_logs import last_lines
from pytest_k8sha.clusters.verbs.pods import current_pods, has_pod_template, pods_of
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, K8shaError, KindNotServed, UsageError, WaitFailed
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import (
    is_being_deleted,
    labels_of,
    name_of,
    namespace_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.pod_diagnosis import Cause, Diagnosis
from pytest_k8sha.core.kubernetes.pod_status import is_serving, is_terminated
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.verbs.conditions import Goal
    from pytest_k8sha.clusters.verbs.references import ObjectName
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

# Seconds for which a workload without readiness probes must stay ready.
STEADY = 2.0
WITH_PODS = frozenset({"Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Pod"})
RECENT = 10.0
"""Seconds of readiness after which a pod is considered stable."""
NEVER = "2000-01-01T00:00:00Z"

GROWTH = 1.15
"""The interval between observations grows slowly, since most pods start within a few seconds."""
SHOWN = 5
"""The maximum number of failures in a message."""
PUBLISHING = 1.0
"""Seconds for the API server to publish the schema of a CustomResourceDefinition that has just changed."""
INSTALLING = 3.0
"""Seconds for a kind to appear if its API group has a similar one, since a group's kinds are installed together."""


@dataclass
class Look:
    """One observation of the object."""

    reached: bool
    state: str
    obj: Object | None = None
    failures: list[Diagnosis] = field(default_factory=list)
    pods: list[Object] = field(default_factory=list)


class Wait:
    """A wait for one object. Tracks how long each failure has lasted."""

    def __init__(
        self,
        client: Client,
        target: ObjectName,
        goal: Goal,
        *,
        uncopied: Mapping[str, str],
        steady: float,
    ) -> None:
        """``uncopied`` gives the reason for each local image that could not be loaded onto the nodes. ``steady`` is the
        number of seconds for which a workload without readiness probes must stay ready."""
        self.steady = steady
        self.client = client
        self.target = target
        self.goal = goal
        self.uncopied = uncopied
        self._since: dict[tuple[str, str], float] = {}
        self._ready_since: float | None = None
        self._began = clock.now()

    def run(self, timeout: float) -> Object | None:
        """Waits and returns the object; None if it was deleted.

        Raises `WaitFailed` if the condition can no longer be met, or `WaitTimeout`. Both report what blocks the object.
        """
        return eventually(
            self.look,
            what=f"{self.target} {self.goal.description}",
            timeout=timeout,
            growth=GROWTH,
            accept=lambda look: look.reached,
            describe=self.describe,
        ).obj

    def look(self) -> Look:
        """Reads and judges the object once. Raises `WaitFailed` if a failure has become permanent."""
        try:
            obj = self.target.find()
        except KindNotServed as error:
            return self.without_kind(error)

        return self.judge(obj)

    def without_kind(self, error: KindNotServed) -> Look:
        """Like `look`, while the kind is not served. Raises ``error`` unless the kind may still be defined."""
        if not unmatchable.can_be_defined(self.target):
            raise error

        reached, _ = self.goal.judge(None)
        misspelt = unmatchable.misspelt_kind(self.target)
        if misspelt and not reached and clock.now() - self._began >= INSTALLING:
            raise misspelt from None

        self.client.discovery.forget()
        return Look(
            reached, f"it does not exist, and the cluster does not offer {self.target.kind}"
        )

    def consult_schema(self) -> None:
        """Raises `UsageError` if the kind's schema excludes the goal. Otherwise lets the goal use the schema.

        Schemas are large, so only a goal that is not met at once needs one.
        """
        goal = self.goal
        if goal.schema_problems is None:
            return

        kind = self.target.resource.kind
        schemas = self.client.discovery.schemas
        schema = schemas.of(kind.api_version, kind.kind)
        if schema and not schema.is_built_in and any(goal.schema_problems(schema)):
            clock.pause(PUBLISHING)
            schemas.forget()
            schema = schemas.of(kind.api_version, kind.kind)

        # Placeholders and expressions are found without a schema too.
        problems = "; ".join(goal.schema_problems(schema or Schema()))
        if problems:
            raise UsageError(
                f"{self.target} {goal.description}: no {kind.kind} can meet this condition: {problems}",
                remedy="correct the condition, or pass a function of the object instead",
            )

        if schema:
            informed = goal.with_schema(schema) if goal.with_schema else goal
            self.goal = replace(goal, judge=informed.judge, schema_problems=None)

    def _require_possible_conditions(self, obj: Object) -> None:
        for name in self.goal.condition_types:
            problem = condition_types.problem(obj, name)
            if problem:
                raise UsageError(
                    f"{self.target} {self.goal.description}: {problem}",
                    remedy="correct the condition, or leave it out to wait until the object is ready",
                )

    def judge(self, obj: Object | None) -> Look:
        """Like `look`, for an object that has just been read."""
        reached, state = self.goal.judge(obj)
        if not reached and self.goal.schema_problems:
            self.consult_schema()
            reached, state = self.goal.judge(obj)
        if not reached and obj is not None:
            self._require_possible_conditions(obj)

        if not reached:
            self._ready_since = None
        elif obj is not None and self.goal.ready and self._may_crash(obj):
            return Look(
                reached=False,
                state=f"{state}; a container without a readinessProbe has just started",
                obj=obj,
            )

        look = Look(reached, state, obj)
        if not reached and obj is not None and self.goal.starting:
            look.failures, look.pods = find(self.client, obj)
            self._end_if_certain(look)
        return look

    def _may_crash(self, obj: Object) -> bool:
        """Whether a container has just started and is ready only because it has no readinessProbe. A container that
        exits immediately is briefly ready too."""
        now = clock.now()
        if self._ready_since is None:
            self._ready_since = now

        if not self.steady or obj["kind"] not in WITH_PODS:
            return False
        if now - self._ready_since >= self.steady:
            return False

        return any(just_started_without_probe(pod) for pod in current_pods(self.client, obj))

    def _end_if_certain(self, look: Look) -> None:
        """Raises `WaitFailed` if a failure has lasted without a break for as long as its timeout."""
        now = clock.now()
        lasting = {(f.subject, f.remedy): f for f in look.failures}
        self._since = {key: self._since.get(key, now) for key in lasting}
        certain = [
            failure for key, failure in lasting.items() if now - self._since[key] >= failure.timeout
        ]
        if certain:
            worst = min(certain, key=lambda failure: failure.timeout)
            if worst.reason == "Unschedulable" and _is_room_being_freed(self.client):
                self._since.clear()
                return

            raise WaitFailed(
                f"{self.target} {self.goal.description}: this condition can no longer be met ({look.state})\n"
                + worst.describe(is_own=True),
                remedy=worst.remedy,
                log=self._log(look, worst),
            )

    def _log(self, look: Look, failure: Diagnosis) -> list[str]:
        problems = [
            f"the local image {image} could not be copied to the nodes: {problem}"
            for image, problem in self.uncopied.items()
            if image in failure.image
        ]
        return problems + last_lines(
            self.client, self.target.namespace, look.pods, failure.pod, failure.container
        )

    def describe(self, look: Look) -> str:
        """Describes the state and the failures, with the log of the first failure that has one."""
        if look.obj is None:
            with suppress(K8shaError):
                return "; ".join(filter(None, [look.state, self.target.elsewhere()]))

        texts = [failure.describe(is_own=True) for failure in look.failures]
        if look.obj is not None and self.goal.starting and not look.failures:
            reasons, pods = _pending(self.client, look.obj)
            look = replace(look, failures=reasons, pods=pods)
            # The event of a probe has the output of the user's own command, so these are redacted in full.
            texts = list(map(str, reasons))

        lines = [look.state, *texts[:SHOWN]]
        if len(look.failures) > SHOWN:
            lines.append(f"and {len(look.failures) - SHOWN} more")

        lines += next(
            (self._log(look, failure) for failure in look.failures if failure.pod or self.uncopied),
            [],
        )
        lines += [f"remedy: {failure.remedy}" for failure in look.failures[:1] if failure.remedy]
        return "\n".join(lines)


def find(client: Client, obj: Object) -> tuple[list[Diagnosis], list[Object]]:
    """Returns the failures that block an object, and its pods. Both are empty for an object without pods."""
    if obj["kind"] == "Job":
        ended = condition(obj, "Failed")
        if ended.get("status") == "True":
            return [_of_job(client, obj, ended)], pods_of(client, obj)

    if not _has_pods(obj):
        return [], []

    namespace = obj["metadata"]["namespace"]
    try:
        pods = current_pods(client, obj)
        listed = client.resource("v1", "Pod").list(namespace)
        events = client.resource("v1", "Event").list(namespace)
        if obj["kind"] == "Service" and not pods:
            return _of_workloads_behind(client, obj, listed, events), []
    except ApiError as error:
        if error.status == 403:  # a user who may not list pods waits until the deadline
            return [], []
        raise

    names = {pod["metadata"]["name"] for pod in pods}
    neighbours = [pod for pod in listed if pod["metadata"]["name"] not in names]
    refused = (
        pod_diagnosis.of_creation(obj, pods, neighbours, events) if has_pod_template(obj) else None
    )
    return [
        *([refused] if refused else []),
        *pod_diagnosis.failures_of(pods, neighbours, events),
    ], pods


def _has_pods(obj: Object) -> bool:
    if obj["kind"] == "Service":
        return bool(value_at(obj, "spec.selector"))
    return obj["kind"] == "Pod" or has_pod_template(obj)


def _pending(client: Client, obj: Object) -> tuple[list[Diagnosis], list[Object]]:
    """Returns what each pod of an object still waits for, or else the object's last warning, and the pods. Both are
    empty if they cannot be read."""
    try:
        pods = pods_of(client, obj) if _has_pods(obj) else []
        events = client.resource("v1", "Event").list(namespace_of(obj) or "default")
    except K8shaError:
        return [], []

    # The pod of a Job is ready while it works.
    pending = [pod for pod in pods if obj["kind"] == "Job" or not is_serving(pod)]
    reasons = [pod_diagnosis.diagnose(pod, (), events) for pod in pending if not is_terminated(pod)]
    if reasons:
        return reasons, pods

    warning = pod_diagnosis.of_last_warning(obj, events)
    return [warning] if warning else [], pods


def _is_room_being_freed(client: Client) -> bool:
    """Whether the pods of an earlier test are still terminating. No test waits for the deletion of its namespace."""
    with ApiError.suppress(403):
        namespaces = client.resource("v1", "Namespace").list(labels=LABEL_RUN)
        deleted = filter(is_being_deleted, namespaces)
        return any(client.resource("v1", "Pod").list(name_of(each)) for each in deleted)
    return False


def _of_workloads_behind(
    client: Client, service: Object, neighbours: list[Object], events: list[Object]
) -> list[Diagnosis]:
    """Returns why the workloads of a Service cannot create its pods; empty while one of them still may."""
    workloads = [
        workload
        for kind in ("Deployment", "StatefulSet", "DaemonSet")
        for workload in client.resource("apps/v1", kind).list(namespace_of(service))
        if covers(service["spec"]["selector"], labels_of(workload["spec"]["template"]))
        and value_at(workload, "spec.replicas") != 0
    ]
    refusals = [
        pod_diagnosis.of_creation(workload, [], neighbours, events) for workload in workloads
    ]
    return list(filter(None, refusals)) if all(refusals) else []


def explain(client: Client, obj: Object) -> list[Diagnosis]:
    """Returns why an object is not ready: its failures, or else what its pods still wait for."""
    blocking, _ = find(client, obj)
    if blocking:
        return blocking

    reasons, _ = _pending(client, obj)
    return reasons


def _of_job(client: Client, job: Object, ended: Any) -> Diagnosis:
    """Describes a failed Job. The log of its last pod has the cause."""
    pods = pods_of(client, job)
    pod = container = ""
    if pods:
        pod = pods[0]["metadata"]["name"]
        container = pods[0]["spec"]["containers"][0]["name"]
    subject = f"Job {job['metadata']['name']}"
    remedy = "the log has the cause"
    reason = str(ended.get("reason", "Failed"))
    message = str(ended.get("message", ""))
    return Diagnosis(Cause.EXITED, subject, reason, message, remedy, 0.0, pod, container)


def just_started_without_probe(pod: Object) -> bool:
    """Whether a running pod became ready only recently, and has a container without a readinessProbe."""
    status = pod.get("status") or {}
    if status.get("phase") != "Running":
        return False
    if all("readinessProbe" in container for container in pod["spec"]["containers"]):
        return False

    ready_since = seconds_of(condition(pod, "Ready").get("lastTransitionTime") or NEVER)
    return clock.epoch() - ready_since < RECENT
