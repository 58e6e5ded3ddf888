"""Stops the containers of pods, and keeps them down (see `pytest_k8sha.experiments.faults.stopped_containers`).

Afterwards a pod runs again with new containers. One with an ``emptyDir`` is replaced, since a lost pod loses that.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.core.kubernetes.pod_status import container_statuses, is_serving
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.experiments.faults import stopped_containers, volumes
from pytest_k8sha.experiments.faults.engine import Observation, Plan, Target
from pytest_k8sha.experiments.faults.engines.containers import Container
from pytest_k8sha.experiments.faults.engines.pods import MAX_PARALLEL, PodsEngine, selection_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec


class StoppedPodsEngine(PodsEngine):
    """Runs the action ``stop`` on pods. With ``container``, only that one stops, and the pod keeps its volumes."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        super().__init__(cluster)
        self._stopped: dict[str, list[Container]] = {}
        self._entries: dict[str, list[int]] = {}
        """The journal's entries for each pod. This and `_stopped` have its UID as the key."""
        self._has_stopped = False

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        for target in chosen:
            pod = self._pods[target.uid]
            if self._is_replaced(order, target):
                volumes.require_replaceable(pod)

            is_own = self._cluster.state.made or self._cluster.guard.owns(target.namespace)
            if not is_own:
                for name in _container_names(order, pod):
                    stopped_containers.require_same_image(pod, name)
        return super().risks(order, chosen)

    def inject(self, plan: Plan) -> None:
        for target in plan.targets:
            pod = self._pods[target.uid]
            names = _container_names(plan.order, pod)
            self._stopped[target.uid] = [Container(self._cluster, pod, each) for each in names]
            self._entries[target.uid] = [
                stopped_containers.journal(self._cluster, pod, each) for each in names
            ]

        parallel_map(self._stop, plan.targets, workers=MAX_PARALLEL)

    def _stop(self, target: Target) -> None:
        pod = self._pods[target.uid]
        containers = self._stopped[target.uid]
        names = [container.name for container in containers]
        if self._cluster.capabilities.missing(["faults:containers"]):
            stopped_containers.break_images(self._cluster, pod, names)  # the kubelet stops them
            return

        if _sleeps_before_stop(pod):
            # For a running container, the kubelet would sleep first, and report the dead pod as ready meanwhile.
            _kill(containers)
            stopped_containers.break_images(self._cluster, pod, names)
            return

        # Frozen processes cannot use the kubelet's SIGTERM to save their work.
        with ExitStack() as frozen:
            for container in containers:
                frozen.callback(container.thaw)
                container.freeze("")

            stopped_containers.break_images(self._cluster, pod, names)
            _kill(containers)

    def observe(self, plan: Plan) -> Observation:
        current = self._current(plan)
        for target in plan.targets:
            pod = current.get(target.uid)
            names = {container.name for container in self._stopped[target.uid]}
            statuses = [s for s in container_statuses(pod or {}) if s["name"] in names]
            is_running = any("running" in (status.get("state") or {}) for status in statuses)
            if pod and (is_running or is_serving(pod)):
                return Observation(holds=False, seen=f"{target} is running")

        self._has_stopped = True
        for containers in self._stopped.values():
            for container in containers:
                container.end_back_off()
        return Observation(holds=True, seen=f"the containers of {plan.names} have stopped")

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return True

    def recover(self, plan: Plan) -> None:
        lost_volumes = self._lost_volumes if self._has_stopped else None
        try:
            if lost_volumes:
                lost_volumes.delete_claims()
        finally:
            plan.undo_each(lambda target: self._start(plan.order, target))

        if lost_volumes:
            eventually(
                lost_volumes.observe,
                what=f"the volumes of {plan.names} are deleted",
                timeout=plan.order.spec.prove_within,
                accept=lambda observation: observation.holds is True,
                describe=lambda observation: observation.seen,
            )

    def _start(self, order: ExperimentSpec, target: Target) -> None:
        pod = self._pods[target.uid]
        containers = self._stopped.get(target.uid, [])
        if self._has_stopped and self._is_replaced(order, target):
            volumes.discard(self._cluster, pod)
        else:
            stopped_containers.restore_images(
                self._cluster, pod, [each.name for each in containers]
            )

        for entry in self._entries.pop(target.uid, []):
            undo.end(self._cluster, entry)

    def _is_replaced(self, order: ExperimentSpec, target: Target) -> bool:
        is_lost = not selection_of(order).container
        has_ephemeral_volume = volumes.has_ephemeral_volume(self._pods[target.uid])
        return order.spec.lose_data or (is_lost and has_ephemeral_volume)


def _container_names(order: ExperimentSpec, pod: Object) -> list[str]:
    name = selection_of(order).container
    return [name] if name else [container["name"] for container in pod["spec"]["containers"]]


def _kill(containers: list[Container]) -> None:
    for container in containers:
        with suppress(ProgramFailed):  # the kubelet was faster; `observe` verifies the effect
            container.kill()


def _sleeps_before_stop(pod: Object) -> bool:
    lifecycles = [container.get("lifecycle", {}) for container in pod["spec"]["containers"]]
    return any("sleep" in lifecycle.get("preStop", {}) for lifecycle in lifecycles)
