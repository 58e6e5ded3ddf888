"""Power loss: the processes of pods end at once, and their volumes keep only what was synced.

A killed process leaves its writes in the page cache, so a store that never syncs survives a kill. Here the volumes are
reverted to what has reached the node's disk (see `clusters.providers.kind.disks`). The pods are then replaced. So their
init containers run again, nothing survives in an ``emptyDir``, and no back-off delays them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.kind.disks import DiskChanged, NodeDisks, directory_of
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of
from pytest_k8sha.core.kubernetes.pod_status import all_container_statuses, is_terminated
from pytest_k8sha.core.kubernetes.storage import claim_names, claim_of
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.volumes import claims_in_use, data_risks, require_replaceable

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

ATTEMPTS = 3
"""How often the disks are copied before the power loss is inconclusive."""
PAUSE_BETWEEN_ATTEMPTS = 1.0
"""Seconds in which the pods run again, so that they have new writes to lose."""

_WITHOUT_LASTING_WRITES = {
    "emptyDir",
    "ephemeral",
    "configMap",
    "secret",
    "projected",
    "downwardAPI",
    "image",
}
"""The types of volumes that end with their pod, or cannot be written."""


class PowerLossEngine:
    """Runs the action ``power-loss`` on pods (see `pytest_k8sha.experiments.faults.engine`)."""

    name = "power-loss"

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._disks = _disks_of(cluster)
        self._pods_engine = PodsEngine(cluster)
        self._unfinished: set[str] = set()
        """The nodes that may have paused containers or a copy of its disk."""

    def resolve(self, order: ExperimentSpec) -> Candidates:
        return self._pods_engine.resolve(order)

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        """Also raises `UsageError` for a pod that would keep its writes, or would not come back."""
        pods = self._pods(chosen)
        for pod in pods:
            _require_supported(pod)
            self._require_no_other_user(pod, chosen)
            self._directories(pod)
        return {**self._pods_engine.risks(order, chosen), "data": data_risks(self._cluster, pods)}

    def steady(self, order: ExperimentSpec) -> Observation:
        return self._pods_engine.steady(order)

    def inject(self, plan: Plan) -> None:
        containers: dict[str, list[str]] = {}
        directories: dict[str, set[str]] = {}
        by_node = grouped((pod["spec"]["nodeName"], pod) for pod in self._pods(plan.targets))
        for node, pods in by_node.items():
            containers[node] = [found for pod in pods for found in _running_containers(pod)]
            directories[node] = {found for pod in pods for found in self._directories(pod)}

        self._pause_and_copy(containers)
        self._on_each_node(lambda node: self._disks.revert(node, directories[node]))

        # The pods are deleted before their containers are killed, so the kubelet does not restart those. With a grace
        # period, a StatefulSet waits for the old pod's end.
        for target in plan.targets:
            with ApiError.suppress(404, 409):  # it has been replaced already
                self._cluster.resource("v1", "Pod").delete(
                    target.name, target.namespace, uid=target.uid, grace=1
                )
        self._finish()

    def _pause_and_copy(self, containers: Mapping[str, Sequence[str]]) -> None:
        """Pauses the containers on all nodes, and then copies the disks. Starts again if the kernel has written cached
        data to one meanwhile, since a store that never syncs would then pass by luck."""
        for attempt in range(1, ATTEMPTS + 1):
            # A store that syncs the whole file system would save an early marker at every attempt.
            self._pause(containers, mark_first=attempt == 1)
            try:
                self._on_each_node(self._disks.copy)
            except DiskChanged:
                if attempt == ATTEMPTS:
                    raise
                self._finish()
                clock.pause(PAUSE_BETWEEN_ATTEMPTS)
            else:
                return

    def _pause(self, containers: Mapping[str, Sequence[str]], *, mark_first: bool) -> None:
        for node in containers:
            self._cluster.faults.begin(_journal_name(node))
            self._unfinished.add(node)

        self._on_each_node(
            lambda node: self._disks.pause(node, containers[node], mark_first=mark_first)
        )

    def observe(self, plan: Plan) -> Observation:
        """The markers were measured in `inject`, before the copies were removed."""
        for target in plan.targets:
            pod = self._find(target)
            if pod and not is_being_deleted(pod):
                return Observation(holds=False, seen=f"{target} still exists")

        seen = (
            f"{plan.names} lost power: a synced write was kept, and one that was not synced is gone"
        )
        return Observation(holds=True, seen=seen)

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return False

    def recover(self, plan: Plan) -> None:  # noqa: ARG002 - part of the Protocol
        self._finish()

    def _finish(self) -> None:
        def finish_node(node: str) -> None:
            self._disks.finish(node)
            self._cluster.faults.end(_journal_name(node))
            self._unfinished.remove(node)

        self._on_each_node(finish_node)

    def _on_each_node(self, step: Callable[[str], None]) -> None:
        """Runs a step on all nodes at once, also if it fails on one, and then raises the first error."""
        with ThreadPoolExecutor(len(self._unfinished) or 1) as pool:
            calls = [pool.submit(step, node) for node in sorted(self._unfinished)]

        for call in calls:
            call.result()

    def _find(self, target: Target) -> Object | None:
        pod = self._cluster.resource("v1", "Pod").find(target.name, target.namespace)
        return pod if pod and pod["metadata"]["uid"] == target.uid else None

    def _pods(self, targets: Sequence[Target]) -> list[Object]:
        pods = []
        for target in targets:
            pod = self._find(target)
            if pod is None or not _running_containers(pod):
                raise Inconclusive(f"{target} is not running, so it cannot lose power")
            pods.append(pod)
        return pods

    def _directories(self, pod: Object) -> list[str]:
        """Returns the directories of a pod's claims on its node's disk. Raises `UsageError` if one is elsewhere."""
        volumes = self._cluster.resource("v1", "PersistentVolume")
        directories = []
        for claim in claims_in_use(self._cluster, pod):
            directory = directory_of(volumes.get(claim["spec"]["volumeName"]))
            if not directory:
                raise UsageError(
                    f"a claim of pod {name_of(pod)} is not on its node's disk, so it would keep its unsynced writes",
                    value=name_of(claim),
                    remedy="let kind's StorageClass standard provision it",
                )
            directories.append(directory)
        return directories

    def _require_no_other_user(self, pod: Object, chosen: Sequence[Target]) -> None:
        """Raises `UsageError` if a pod that keeps running would have its files replaced."""
        claims = set(claim_names(pod["spec"]))
        uids = {target.uid for target in chosen}
        for other in self._cluster.resource("v1", "Pod").list(pod["metadata"]["namespace"]):
            shared = claims.intersection(claim_names(other["spec"]))
            if shared and other["metadata"]["uid"] not in uids and not is_terminated(other):
                raise UsageError(
                    f"pod {name_of(pod)} shares a claim with pod {name_of(other)}, which would keep running",
                    value=min(shared),
                    remedy="select both pods, or give each a claim of its own",
                )


def _disks_of(cluster: ConnectedCluster) -> NodeDisks:
    """Returns the disks of a cluster's nodes. Raises `NotEvaluated` if its provider has none, and `UsageError` if the
    cluster was created without them."""
    remedy = (
        f"let k8sha create a kind cluster with the option disk, as in {cluster.name}=kind,disk=4Gi"
    )
    of_provider = getattr(cluster.provider, "disks", None)
    if of_provider is None:
        problem = f"cluster {cluster.name} is not a kind cluster, which a power loss needs"
        raise NotEvaluated(problem, remedy=remedy)

    disks: NodeDisks | None = of_provider(cluster.state)
    if disks is None:
        problem = f"the volumes of cluster {cluster.name} are not on loop devices, which a power loss needs"
        raise UsageError(problem, remedy=remedy)
    return disks


def _journal_name(node: str) -> str:
    return f"paused containers and second loop device of {node}"


def _require_supported(pod: Object) -> None:
    require_replaceable(pod)

    name = name_of(pod)
    on_claim = "store its data on a PersistentVolumeClaim"
    if not claim_names(pod["spec"]):
        raise UsageError(f"pod {name} has no volume that outlives it", remedy=on_claim)

    containers = [*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]]
    mounts = [mount for container in containers for mount in container.get("volumeMounts", ())]
    writable = {mount["name"] for mount in mounts if not mount.get("readOnly")}
    for volume in pod["spec"]["volumes"]:
        loses_writes = claim_of(volume) or _WITHOUT_LASTING_WRITES.intersection(volume)
        if volume["name"] in writable and not loses_writes:
            raise UsageError(
                f"a volume of pod {name} is not on its node's disk, so it would keep its unsynced writes",
                value=volume["name"],
                remedy=f"mount it with readOnly: true, or {on_claim}",
            )


def _running_containers(pod: Object) -> list[str]:
    statuses = all_container_statuses(pod)
    return [status["containerID"] for status in statuses if "running" in status["state"]]
