"""Starts rollouts by patching pod templates, waits for them, and rolls them back.

Each patch is recorded in the undo journal before it is sent, so that it can be undone even if the
run is killed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo import Undo
from pytest_k8sha.clusters.cleanup.undo_names import IMAGES
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, K8shaError
from pytest_k8sha.core.kubernetes.conditions import is_observed
from pytest_k8sha.core.kubernetes.pod_status import IMAGE_ERRORS
from pytest_k8sha.core.kubernetes.rollouts import is_complete, replica_counts
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.faults.unpullable_image import (
    STRATEGIC,
    remove_init_container,
    unpullable_patch,
)
from pytest_k8sha.models.workloads.model import Workload

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.probes.cluster_health.state_recorder import (
        ClusterState,
        PodState,
        StateRecorder,
    )

STAMP = "k8sha.dev/restarted"
"""The annotation of the pod template that is changed to start a rollout."""

KINDS = ("Deployment", "StatefulSet")
_POLL_INTERVAL = 0.3


@dataclass
class Rollout:
    """The rollout of one workload: its start and end on the monotonic clock, and ``why`` it did not finish in time."""

    workload: Workload
    began: float = 0.0
    ended: float | None = None
    why: str = ""
    old: frozenset[str] = field(default_factory=frozenset)
    """The UIDs of the pods that must be replaced."""

    @property
    def seconds(self) -> float:
        """How long the rollout took, or has taken so far."""
        return (self.ended or clock.now()) - self.began

    def pods_without_image(self, frame: ClusterState) -> list[PodState]:
        """Returns the new pods that wait for an image that cannot be pulled, once no old pod is being deleted."""
        pods = frame.of(self.workload)
        # `asked` is the time at which the state was read, and a pod that is `leaving` is terminating.
        if frame.asked < self.began or any(pod.leaving for pod in pods):
            return []
        return [
            pod
            for pod in pods
            if pod.uid not in self.old and pod.trouble.partition(":")[0] in IMAGE_ERRORS
        ]


class RolloutManager:
    """Changes the pod templates of workloads and restores them. A context manager: on exit it restores every template
    that still differs, and releases the cluster's lock."""

    def __init__(self, cluster: Cluster, workloads: Sequence[Workload], *, seconds: float) -> None:
        self._cluster = cluster
        self.workloads = [w for w in workloads if w.kind in KINDS]
        self._lock = ClusterLock(cluster, "update", seconds)
        self._stack = ExitStack()
        # By API path: the rollout, its entry in the undo journal, and the function that rolls it back.
        self._changed: dict[str, tuple[Rollout, int, Callable[[], None]]] = {}
        self.refused: list[tuple[Workload, str]] = []
        """Workloads whose template the API server would not change, and why."""

    def __enter__(self) -> Self:
        with self._stack as stack:
            stack.enter_context(self._lock)
            stack.callback(self.roll_back)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def restart(self, recorder: StateRecorder) -> list[Rollout]:
        """Starts a rollout of every workload."""
        stamp = nonce("restart")
        started = list[Rollout]()
        for workload in self.workloads:
            path = self._path(workload)
            rollback_patch = _restart_patch(workload.annotations.get(STAMP))
            entry_id = undo.begin(
                self._cluster, str(workload), [Undo("PATCH", path, rollback_patch, STRATEGIC)]
            )
            roll_back = partial(self._patch, path, rollback_patch)
            started += self._change(recorder, workload, _restart_patch(stamp), entry_id, roll_back)
        return started

    def roll_out_unpullable_image(self, recorder: StateRecorder) -> list[Rollout]:
        """Starts a rollout of an init container whose image cannot be pulled, for Deployments only."""
        started: list[Rollout] = []
        for workload in self.workloads:
            deployment = {"name": workload.name, "namespace": workload.namespace}
            # Read it again: a release may have changed it since the inventory was read.
            current = Workload(self._cluster.resource("apps/v1", "Deployment").get(**deployment))
            entry_id = undo.begin(
                self._cluster, str(workload), undo_spec={"of": IMAGES, **deployment}
            )
            roll_back = partial(remove_init_container, self._cluster, deployment)
            started += self._change(
                recorder, workload, unpullable_patch(current), entry_id, roll_back
            )
        return started

    def _change(
        self,
        recorder: StateRecorder,
        workload: Workload,
        change: Object,
        entry_id: int,
        restore_template: Callable[[], None],
    ) -> list[Rollout]:
        """Patches the template and returns the rollout that started, or an empty list if the patch was rejected."""
        rollout = _begin(workload, recorder.last)
        path = self._path(workload)
        self._changed[path] = (rollout, entry_id, restore_template)
        try:
            self._patch(path, change)
        except ApiError as error:
            self.refused.append((workload, str(error)))
            if error.status < 500:  # nothing changed, and the rollback might be rejected too
                undo.end(self._cluster, entry_id)
                del self._changed[path]
            return []
        return [rollout]

    def roll_back(self, recorder: StateRecorder | None = None) -> list[Rollout]:
        """Restores every changed template, and returns the rollouts that this starts.

        If one cannot be restored, raises `EnvironmentFailure` after trying the others. The call can
        then be repeated.
        """
        started = []
        errors = []
        for path, (rollout, entry_id, restore_template) in list(self._changed.items()):
            rollback = _begin(rollout.workload, recorder.last if recorder else None)
            # Pods from before the rollout already have the restored template, so they may stay.
            rollback.old -= rollout.old
            started.append(rollback)
            try:
                restore_template()
            except K8shaError as error:
                errors.append(f"{rollout.workload}: {error}")
                continue

            undo.end(self._cluster, entry_id)
            del self._changed[path]

        if errors:
            raise EnvironmentFailure("; ".join(errors))
        return started

    def wait(self, recorder: StateRecorder, updates: Iterable[Rollout], *, timeout: float) -> None:
        """Waits until each rollout is complete: all replicas are updated and ready, and the last old pod is gone."""
        waiting = list(updates)

        def complete() -> bool:
            current = recorder.last
            for rollout in [rollout for rollout in waiting if rollout.ended is None]:
                workload = rollout.workload
                obj = self._cluster.resource("apps/v1", workload.kind).get(
                    workload.name, workload.namespace
                )
                rollout.why = _incomplete_reason(obj, rollout, current)
                rollout.ended = None if rollout.why else clock.now()

            return all(rollout.ended is not None for rollout in waiting)

        # After a timeout, each rollout records why it is incomplete.
        wait_at_most(
            complete,
            goal="the rollouts are complete",
            timeout=timeout,
            interval=_POLL_INTERVAL,
            growth=1.0,
        )

    def _path(self, workload: Workload) -> str:
        return self._cluster.resource("apps/v1", workload.kind).kind.path(
            workload.namespace, workload.name
        )

    def _patch(self, path: str, body: dict[str, Any]) -> None:
        self._cluster.client.request("PATCH", path, body=body, content_type=STRATEGIC)


def _restart_patch(stamp: str | None) -> dict[str, Any]:
    """Returns the patch that sets the restart annotation, or removes it for None."""
    return {"spec": {"template": {"metadata": {"annotations": {STAMP: stamp}}}}}


def _begin(workload: Workload, state: ClusterState | None) -> Rollout:
    """Returns a rollout that starts now, and must replace the workload's pods in ``state``."""
    old = frozenset(pod.uid for pod in state.of(workload)) if state else frozenset()
    return Rollout(workload, began=clock.now(), old=old)


def _incomplete_reason(obj: dict[str, Any], rollout: Rollout, state: ClusterState) -> str:
    """Returns why a rollout is incomplete, if it is: as in `kubectl rollout status`, or because old pods remain."""
    workload = Workload(obj)
    if not is_observed(obj):
        return "the controller has not seen it yet"

    if not is_complete(obj):
        desired, total, updated, ready, available = replica_counts(obj)
        reasons = state.troubles(workload)
        details = f": {reasons}" if reasons else ""
        progress = f"{updated} of {desired} replicas updated, {ready} ready, {available} available"
        return f"{progress}, {total} in total{details}"

    # The status does not count terminating pods, but they can still lose requests. A state that was
    # read before the rollout began says nothing about them.
    if state.asked < rollout.began or any(pod.uid in rollout.old for pod in state.of(workload)):
        return "old pods are still stopping"
    return ""
