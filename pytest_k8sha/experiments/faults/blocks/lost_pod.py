"""Stops a pod and keeps it down.

A deleted pod is replaced at once, in a StatefulSet with the same name and data, and the kubelet restarts a killed or
frozen container. It cannot do so while the container's image has an invalid name, for which it contacts no registry.
Afterwards the pod runs again with new containers. One with an ``emptyDir`` is replaced, since a lost pod loses that.
"""

from __future__ import annotations

from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.core.kubernetes.pod_status import container_statuses, is_serving
from pytest_k8sha.experiments.faults.blocks import pod_storage
from pytest_k8sha.experiments.faults.engine import Observation, Plan
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

INVALID_IMAGE = "k8sha-pod-lost:"
"""An empty tag is not a valid image reference."""


class LostPodEngine(PodsEngine):
    """The engine of an experiment whose only target is ``pod``."""

    def __init__(self, cluster: ConnectedCluster, pod: Object) -> None:
        super().__init__(cluster)
        pod_storage.require_replaceable(pod)
        self._pod = pod
        self._entry = 0
        self._has_stopped = False

        images = {container["name"]: container["image"] for container in pod["spec"]["containers"]}
        self._restore_images = _set_images(pod, images)
        self._break_images = _set_images(pod, dict.fromkeys(images, INVALID_IMAGE))

    def inject(self, plan: Plan) -> None:
        cluster = self._cluster
        self._entry = undo.begin(cluster, plan.names, [self._restore_images])

        if cluster.capabilities.missing(["faults:containers"]):
            self._break_images.send(cluster.client)  # the kubelet stops the containers
            return

        node = self._pod["spec"]["nodeName"]
        containers = [status["containerID"] for status in container_statuses(self._pod)]
        if _sleeps_before_stop(self._pod):
            # For a running container, the kubelet would sleep first, and report the dead pod as ready meanwhile.
            self._kill(node, containers)
            self._break_images.send(cluster.client)
            return

        # Frozen processes cannot use the kubelet's SIGTERM to save their work.
        with ExitStack() as frozen:
            for container in containers:
                frozen.callback(cluster.faults.thaw_container, node, container)
                cluster.faults.freeze_container(node, container)

            self._break_images.send(cluster.client)
            self._kill(node, containers)

    def _kill(self, node: str, containers: list[str]) -> None:
        for container in containers:
            with suppress(ProgramFailed):  # the kubelet was faster; `observe` verifies the effect
                self._cluster.faults.kill_container(node, container)

    def observe(self, plan: Plan) -> Observation:
        meta = self._pod["metadata"]
        pod = self._cluster.resource("v1", "Pod").find(meta["name"], meta["namespace"])
        if pod is None or pod["metadata"]["uid"] != meta["uid"]:
            return Observation(holds=True, seen=f"{plan.names} was deleted")

        states = [status.get("state") or {} for status in container_statuses(pod)]
        if is_serving(pod) or any("running" in state for state in states):
            return Observation(holds=False, seen=f"{plan.names} is running")

        self._has_stopped = True
        return Observation(holds=True, seen=f"the containers of {plan.names} have stopped")

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return True

    def recover(self, plan: Plan) -> None:  # noqa: ARG002 - part of the Protocol
        if self._has_stopped and pod_storage.has_ephemeral_volume(self._pod):
            pod_storage.discard(self._cluster, self._pod)
        else:
            self._restore_images.send(self._cluster.client)
        undo.end(self._cluster, self._entry)


def _set_images(pod: Object, images: dict[str, str]) -> undo.Undo:
    """Returns a request that sets images by container name. The UID protects a later pod with the same name."""
    meta = pod["metadata"]
    path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
    containers = [{"name": name, "image": image} for name, image in images.items()]
    body = {"metadata": {"uid": meta["uid"]}, "spec": {"containers": containers}}
    return undo.Undo("PATCH", path, body, "application/strategic-merge-patch+json")


def _sleeps_before_stop(pod: Object) -> bool:
    lifecycles = [container.get("lifecycle", {}) for container in pod["spec"]["containers"]]
    return any("sleep" in lifecycle.get("preStop", {}) for lifecycle in lifecycles)
