"""Adds simulated nodes and volumes to a local cluster, as a node autoscaler and a provisioner would.

A backup has no nodes, and no provisioner runs here. The real scheduler and volume binder still make every decision.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from math import ceil
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.commands import HEARTBEAT_LABEL
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.node_affinity import NODE_NAME
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.storage import (
    claim_reference,
    provisioned_volume,
    provisioned_volume_name,
)
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.backups.outcome.node_labels import required_labels
from pytest_k8sha.experiments.backups.outcome.state import (
    CLAIM,
    VOLUME,
    WORKLOADS,
    RestoredState,
    volume_key,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

DRIVER = "simulated.k8sha.dev"
"""The CSI driver of a simulated volume."""

_MAX_NODES = 1000
_LARGE_NODE = {"cpu": "10000", "memory": "100Ti", "pods": 250}


class _WaitingPod(NamedTuple):
    key: Key
    spec: Object
    volumes: list[Object]


class InfrastructureSimulation:
    """Serves the restored ``objects``. ``omitted`` has those that the restore left out on purpose."""

    def __init__(
        self, cluster: ConnectedCluster, objects: Mapping[Key, Object], omitted: Collection[Key]
    ) -> None:
        self._cluster = cluster
        self._objects = objects
        self._omitted = omitted
        self._waited: set[Key] = set()
        # Pods with the same requirements form a group, which gets at most one node for each pod.
        self._members: defaultdict[str, set[Key]] = defaultdict(set)
        self._added = Counter[str]()

    @property
    def added_nodes(self) -> int:
        return self._added.total()

    def step(self, state: RestoredState) -> None:
        """Adds what the pending claims and pods need now."""
        self._add_volumes(state)

        current = state.of_kind("Node")
        running = [node for node in current if labels_of(node).get(HEARTBEAT_LABEL) == "on"]
        # A node that is still starting may take the pods.
        if all(map(nodes.accepts_pods, running)):
            self._add_nodes(state, len(current))

    def _add_volumes(self, state: RestoredState) -> None:
        reserved = set()
        for volume in state.of_kind(VOLUME):
            reference = volume["spec"].get("claimRef")
            if reference and value_at(volume, "status.phase") != "Released":
                reserved.add(Key("", CLAIM, reference.get("namespace"), reference.get("name")))

        for namespace in {key.namespace for key in self._objects}:
            for claim in state.of_kind(CLAIM, namespace):
                if value_at(claim, "status.phase") != "Pending" or Key.of(claim) in reserved:
                    continue

                if claim["spec"].get("volumeName"):
                    needs_volume = volume_key(claim) in self._omitted and not state.volume_of(claim)
                else:
                    needs_volume = bool(state.provisioner_of(claim))
                if needs_volume:
                    self._cluster.resource("v1", VOLUME).create(_volume_for(claim))

    def _add_nodes(self, state: RestoredState, count: int) -> None:
        waiting = list(self._waiting_pods(state))
        examples = {}
        for pod in waiting:
            labels = required_labels(pod.spec, pod.volumes)
            # The scheduler first gets the time between two steps to try again.
            if labels is not None and pod.key in self._waited:
                group = json.dumps([labels, sorted(pod_resources.requests(pod.spec))])
                self._members[group].add(pod.key)
                examples[group] = pod
        self._waited = {pod.key for pod in waiting}

        for group, pod in examples.items():
            if self._added[group] < len(self._members[group]) and count < _MAX_NODES:
                node = self._node_for(pod, count, self._added[group])
                with ApiError.suppress(409):  # the pod names a node that exists
                    self._cluster.resource("v1", "Node").create(node)
                self._added[group] += 1
                count += 1

    def _waiting_pods(self, state: RestoredState) -> Iterator[_WaitingPod]:
        """Yields the pods that lack only a node."""
        for key, original in self._objects.items():
            workload = state.objects.get(key)
            if key.qualified not in WORKLOADS or workload is None:
                continue

            pods = state.pods_of(workload)
            if key.kind == "DaemonSet":
                # Each of its pods is tied to one node, and it has none until a node matches.
                had_nodes = value_at(original, "status.desiredNumberScheduled") != 0
                if had_nodes and not any(map(state.has_node, pods)):
                    yield _WaitingPod(key, template_of(workload)["spec"], [])
                continue

            for pod in pods:
                is_refused = condition(pod, "PodScheduled").get("reason") == "Unschedulable"
                lacks_named_node = pod["spec"].get("nodeName") and not state.has_node(pod)
                volumes = volumes_of(state, pod) if is_refused or lacks_named_node else None
                if volumes is not None:
                    yield _WaitingPod(Key.of(pod), pod["spec"], volumes)

    def _node_for(self, pod: _WaitingPod, index: int, turn: int) -> Object:
        options = LocalOptions.model_validate({**_LARGE_NODE, "zones": 1})
        node = nodes.manifest(index, options, self._cluster.capabilities.version.lstrip("v"))

        name = nonce("restore")
        required = required_labels(pod.spec, pod.volumes, name, turn) or {}
        name = required.pop(NODE_NAME, None) or name
        labels = {**labels_of(node), HOSTNAME: name, **required}
        present = {key: value for key, value in labels.items() if value is not None}
        node["metadata"] = {"name": name, "labels": present}

        capacity = dict(node["status"]["capacity"])
        for resource, amount in pod_resources.requests(pod.spec).items():
            if resource not in _LARGE_NODE:
                capacity[resource] = str(ceil(amount) * options.pods)
        node["status"] |= {"capacity": capacity, "allocatable": capacity}
        return node


def volumes_of(state: RestoredState, pod: Object) -> list[Object] | None:
    """Returns the volumes that a pod has or can get; None if one of its claims has none."""
    volumes = []
    for claim in state.claims_of(pod).values():
        if claim is None:
            return None

        volume = state.volume_of(claim)
        if volume and value_at(claim, "status.phase") == "Bound":
            volumes.append(volume)
        elif state.waits_for_pod(claim) and (free := state.free_volumes(claim)):
            volumes.append(free[0])
        else:
            return None
    return volumes


def _volume_for(claim: Object) -> Object:
    """Returns a volume that is reserved for a claim."""
    name = claim["spec"].get("volumeName") or provisioned_volume_name(claim)
    csi = {"driver": DRIVER, "volumeHandle": name}
    volume = provisioned_volume(claim, claimRef=claim_reference(claim), csi=csi)
    return volume | {"metadata": {"name": name}}
