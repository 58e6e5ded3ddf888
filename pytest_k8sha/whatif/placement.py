"""The pods and nodes of a copy that has no workload controllers and no kubelets."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.disruption_budgets import eviction_request
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.whatif import stripped_objects
from pytest_k8sha.whatif.pod_watch import TIMEOUT, PodWatch

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.store import Store
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Replica, Source

_PARALLEL_EVICTIONS = 4
_MARKER = "k8sha-marker"


class Pod(NamedTuple):
    """The current pod of a replica. No name is used twice, so a late event cannot be mistaken for a new pod's."""

    name: str
    node: str
    manifest: Object


class Placement:
    """Creates, evicts and deletes the pods of the copy, changes its nodes, and remembers how to reset both."""

    _watch: PodWatch

    def __init__(self, source: Source, client: Client, store: Store, copy: ClusterState) -> None:
        self.copy = copy
        self.source = source
        self.client = client
        self._store = store
        self.pods: dict[Replica, Pod] = {}
        self.moved: dict[Replica, None] = {}
        """The replicas that no longer have their original pod, as an ordered set."""
        self._replicas: dict[str, Replica] = {}
        self._changed_nodes: set[str] = set()
        self._names = (f"k8sha-pod-{number}" for number in itertools.count())
        self._is_synced = False
        self._lowest_priority = min((replica.priority for replica in source.replicas), default=0)

    def original_pods(self, replicas: Iterable[Replica]) -> Iterator[Object]:
        """Registers and yields the pods of these replicas as they are in the source."""
        return (
            self._manifest(replica, self._register(replica, replica.node, replica.pod))
            for replica in replicas
        )

    def open(self) -> None:
        """Starts to watch the pods, after a positive control.

        Raises `Inconclusive` unless the API server has the nodes and pods of the source.
        """
        actual: set[tuple[str, str, bool]] = set()

        def collect(page: list[Object]) -> None:
            running = itertools.filterfalse(is_terminated, page)
            actual.update(
                (name_of(pod), pod["spec"].get("nodeName", ""), is_ready(pod)) for pod in running
            )
            page.clear()

        pods = self.client.resource("v1", "Pod")
        pods.list(each_page=collect)
        expected = {
            (self.pods[replica].name, replica.node, replica.ready)
            for replica in self.source.replicas
        }
        nodes = set(map(name_of, self.client.resource("v1", "Node").list()))
        differences = len(actual ^ expected) + len(nodes ^ self.source.nodes.keys())
        if differences:
            raise Inconclusive(
                f"the copy differs from the source in {differences} pods or nodes before any fault"
            )

        self._watch = PodWatch(pods)

    def close(self) -> None:
        self._watch.close()

    def reset(self) -> None:
        """Restores the nodes and pods of the source."""
        self.preempted()
        self.delete(list(self.moved))
        added = self._changed_nodes - self.source.nodes.keys()
        self._store.delete("nodes", [{"metadata": {"name": name}} for name in added])
        self.put_nodes(self.source.nodes[name] for name in self._changed_nodes - added)
        self._store.put("pods", self.original_pods(self.moved))
        self.moved.clear()
        self._changed_nodes.clear()

    def put_nodes(self, nodes: Iterable[Object]) -> None:
        stripped = list(map(stripped_objects.node, nodes))
        self._changed_nodes.update(map(name_of, stripped))
        self._store.put("nodes", stripped)
        self._is_synced = False

    def taint(self, names: Iterable[str], *taints: Object) -> None:
        """Gives the nodes these taints in addition to those that they have in the source."""
        tainted = []
        for name in names:
            node = self.source.nodes[name]
            spec = node.get("spec") or {}
            own_taints = spec.get("taints") or []
            tainted.append(node | {"spec": spec | {"taints": [*own_taints, *taints]}})
        self.put_nodes(tainted)

    def node_of(self, replica: Replica) -> str:
        return self.pods[replica].node if replica in self.pods else ""

    def delete(self, replicas: Iterable[Replica]) -> None:
        pods = [(replica, self._forget(replica)) for replica in replicas if replica in self.pods]
        self._store.delete(
            "pods", [{"metadata": {"namespace": r.namespace, "name": pod.name}} for r, pod in pods]
        )

    def discard(self, replicas: Collection[Replica]) -> None:
        """Deletes the pods of replicas that the source does not have, so that `reset` does not restore them."""
        self.delete(replicas)
        for replica in replicas:
            self.moved.pop(replica, None)

        # As after a reset, the scheduler gets to see the deletions before the next pod.
        self._is_synced = False

    def evict_all(self, groups: Iterable[Sequence[Replica]]) -> dict[Replica, ApiError | None]:
        """Evicts the groups at the same time, and the pods of each in order. Returns the error of each refusal."""

        def evict_group(group: Sequence[Replica]) -> dict[Replica, ApiError | None]:
            return {replica: self._request_eviction(replica) for replica in group}

        errors: dict[Replica, ApiError | None] = {}
        with ThreadPoolExecutor(_PARALLEL_EVICTIONS) as pool:
            for errors_of_group in pool.map(evict_group, groups):
                errors |= errors_of_group

        for replica, error in errors.items():
            if error is None:
                self._forget(replica)
        return errors

    def _request_eviction(self, replica: Replica) -> ApiError | None:
        path, body = eviction_request(self.pods[replica].name, replica.namespace)
        try:
            self.client.request("POST", path, body=body)
        except ApiError as error:
            return error
        return None

    def schedule(self, manifests: Mapping[Replica, Object]) -> dict[Replica, str]:
        """Creates a pod for each replica. Deletes the unschedulable ones again, and returns the scheduler's
        messages."""
        self.delete(manifests)
        if not self._is_synced:
            self._sync_scheduler()

        pods = {
            replica: self._register(replica, "", manifest)
            for replica, manifest in manifests.items()
        }
        self._store.put("pods", map(self._unscheduled, pods.values()))
        for pod in pods.values():
            self._watch.decision(pod.name)

        # A pod that was unschedulable at first may have been bound since.
        decisions = {replica: self._watch.decision(pod.name) for replica, pod in pods.items()}
        self.pods.update(
            {replica: pods[replica]._replace(node=node) for replica, (node, _) in decisions.items()}
        )
        unschedulable = {
            replica: message for replica, (node, message) in decisions.items() if not node
        }
        if unschedulable:
            self.delete(unschedulable)
            # The scheduler watches nodes and pods separately. If it saw the next change of a node first, it would try
            # to bind a deleted pod, and then free its host ports although another pod has taken them.
            self._sync_scheduler()
        return unschedulable

    def _unscheduled(self, pod: Pod) -> Object:
        """Returns the manifest of a pod for the scheduler to place, with preemption turned off where it cannot help.

        A pod with the lowest priority has no victims, but the scheduler would search every node for them.
        """
        priority = pod.manifest["spec"].get("priority") or 0
        self._lowest_priority = min(priority, self._lowest_priority)
        manifest = stripped_objects.pod(pod.manifest, pod.name)
        if priority == self._lowest_priority:
            manifest["spec"]["preemptionPolicy"] = "Never"
        return manifest

    def preempted(self) -> list[Replica]:
        """The replicas whose pods the scheduler has deleted since the last call."""
        victims = [self._replicas[name] for name in self._watch.deleted() if name in self._replicas]
        for victim in victims:
            self._forget(victim)
        return victims

    def write_status(self, replicas: Collection[Replica]) -> None:
        """Makes the bound pods ready, and gives the other replicas a Pending pod, for the disruption controller."""
        pods = {
            replica: self.pods.get(replica) or self._register(replica, "", replica.pod)
            for replica in replicas
        }
        self._store.put("pods", itertools.starmap(self._manifest, pods.items()))

    @staticmethod
    def _manifest(replica: Replica, pod: Pod) -> Object:
        if not pod.node:
            # No scheduler has this name, so the pod stays Pending.
            return stripped_objects.pod(pod.manifest, pod.name, schedulerName="none")
        return stripped_objects.pod(pod.manifest, pod.name, ready=replica.ready, nodeName=pod.node)

    def _register(self, replica: Replica, node: str, manifest: Object) -> Pod:
        pod = self.pods[replica] = Pod(next(self._names), node, manifest)
        self._replicas[pod.name] = replica
        return pod

    def _forget(self, replica: Replica) -> Pod:
        self.moved[replica] = None
        del self._replicas[self.pods[replica].name]
        return self.pods.pop(replica)

    def _sync_scheduler(self) -> None:
        """Waits until the scheduler has seen all changes to nodes and pods.

        The changes of each kind arrive in order, so it is enough that the scheduler has seen a new label of a node
        without capacity, and a new pod that selects the label. That pod then fails for lack of room.
        """
        labels = {_MARKER: next(self._names)}
        node = {"metadata": {"name": _MARKER, "labels": labels}, "spec": {"unschedulable": True}}
        self._store.put("nodes", [stripped_objects.node(node)])
        spec = {
            "containers": [{"name": _MARKER, "image": _MARKER}],
            "nodeSelector": labels,
            "tolerations": [{"operator": "Exists"}],
            "preemptionPolicy": "Never",
        }

        def is_synced() -> bool:
            probe = stripped_objects.pod(
                {"metadata": {"namespace": "kube-system"}, "spec": spec}, next(self._names)
            )
            self._store.put("pods", [probe])
            message = self._watch.decision(name_of(probe)).message
            self._store.delete("pods", [probe])
            return "Too many pods" in message

        eventually(
            is_synced,
            what="the scheduler of the copy sees the changed nodes",
            timeout=TIMEOUT,
            interval=0.005,
        )
        self._is_synced = True
