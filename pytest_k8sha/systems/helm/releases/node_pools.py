"""Adds simulated nodes with the labels that the pods of a release select."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local import nodes as local_nodes
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.objects import ReleaseObjects
    from pytest_k8sha.systems.helm.releases.writes import Write

_READY_TIMEOUT = 30.0

Requirements = list[Mapping[str, Any]]


class NodePools:
    """The nodes that were added for one release. Only a local cluster gets any."""

    def __init__(self, cluster: Cluster, objects: ReleaseObjects) -> None:
        self._cluster = cluster
        self._objects = objects
        self._names: set[str] = set()
        self._added: dict[Key, str] = {}
        self._error: K8shaError | None = None
        self._lock = threading.Lock()  # Helm sends objects in parallel

    def after_write(self, write: Write) -> None:
        """Adds nodes if Helm has stored a workload or a hook that selects none of the existing ones."""
        if self._cluster.state.provider != "local" or self._cluster.guard.ceiling < Impact.DISRUPT:
            return

        spec = built_in_template(write.answer).get("spec") or {}
        requirements = node_affinity.describe(spec)
        if not requirements:
            return

        with self._lock:
            try:
                if self._add_nodes(spec):
                    self._added[write.key] = " and ".join(requirements.values())
            except K8shaError as error:
                # If Helm got this error, it would count against the chart.
                self._error = error

    def take_added(self) -> dict[Key, str]:
        """Returns the workloads that got nodes since the last call, with what they select. Raises `K8shaError`."""
        if self._error:
            raise self._error

        added = self._added
        self._added = {}
        return added

    def delete_pods(self) -> None:
        """Deletes the pods that are left on the removed nodes. They would hold up the deletion of the namespace."""
        pods = self._cluster.resource("v1", "Pod")
        for name in self._names:
            for pod in pods.list(fields=f"spec.nodeName={name}"):
                namespace = pod["metadata"]["namespace"]
                if self._cluster.guard.owns(namespace):
                    pods.delete(name_of(pod), namespace, grace=0, missing_ok=True)

    def _add_nodes(self, spec: Object) -> bool:
        resource = self._cluster.resource("v1", "Node")
        existing = resource.list()
        if any(node_affinity.matches(spec, node) for node in existing):
            return False

        originals = [node for node in existing if name_of(node) not in self._names]
        taken = set(map(name_of, existing))
        pool = nodes_for(spec, originals, first_index=len(existing))
        pool = [node for node in pool if name_of(node) not in taken]
        for node in pool:
            self._objects.create(node)
            self._names.add(name_of(node))

        def are_ready() -> bool:
            ready = filter(local_nodes.accepts_pods, resource.list())
            return self._names.issubset(map(name_of, ready))

        eventually(are_ready, what="the added nodes are ready", timeout=_READY_TIMEOUT)
        return bool(pool)


def nodes_for(spec: Object, originals: list[Object], first_index: int) -> list[Object]:
    """Returns copies of nodes that match a pod spec; none if its requirements contradict each other."""
    for term in node_affinity.terms(spec):
        by_hostname = {}
        for index, original in enumerate(originals, start=first_index):
            node = _copy(original, term, index)
            if node_affinity.matches(spec, node):
                # A pod that names its host gets only that one.
                by_hostname[labels_of(node).get(HOSTNAME)] = node

        if by_hostname:
            return list(by_hostname.values())
    return []


def _copy(original: Object, term: Requirements, index: int) -> Object:
    """Returns a node with the size and the labels of another, except for the labels that a term requires."""
    labels = {**labels_of(original), node_affinity.NODE_NAME: nonce("node")}
    labels[HOSTNAME] = labels[node_affinity.NODE_NAME]
    by_key = grouped((requirement["key"], requirement) for requirement in term)
    for key, requirements in by_key.items():
        if all(node_affinity.holds(requirement, labels) for requirement in requirements):
            continue

        values = _allowed_values(key, requirements)
        if values:
            # Replicas may have to spread over the values, such as zones.
            labels[key] = values[index % len(values)]
        elif key != node_affinity.NODE_NAME:
            labels.pop(key, None)

    name = labels.pop(node_affinity.NODE_NAME)
    if HOSTNAME not in by_key:
        labels[HOSTNAME] = name

    status = original["status"]
    version = status["nodeInfo"]["kubeletVersion"].removeprefix("v")
    node = local_nodes.manifest(index, LocalOptions.model_validate({}), version)
    node["metadata"] = {"name": name, "labels": labels}
    node["status"] |= {"capacity": status["capacity"], "allocatable": status["allocatable"]}
    return node


def _allowed_values(key: str, requirements: Requirements) -> list[str]:
    """Returns values of a label that meet all requirements for it."""
    candidates = ["simulated"]
    for requirement in requirements:
        for value in requirement.get("values") or ():
            if requirement["operator"] in {"Gt", "Lt"} and value.isdecimal():
                candidates += [str(int(value) + 1), str(max(int(value) - 1, 0))]
            else:
                candidates.append(value)

    return [
        value
        for value in dict.fromkeys(candidates)
        if all(node_affinity.holds(requirement, {key: value}) for requirement in requirements)
    ]
