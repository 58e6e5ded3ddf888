"""Finds the pods, Services and nodes on which the answers of a Service or a database depend."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.addresses import Address, addresses
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.clusters.dependencies.services import Services
from pytest_k8sha.clusters.dependencies.settings import config_map_names, secret_names, settings
from pytest_k8sha.clusters.kube.listing.data_keys import without_masking
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.owners import workload_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.probes.fault_scope.connections import peers_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.probes.fault_scope.changes import ClusterState


class Dependencies:
    """A growing set of objects. Each pod brings its workload, its node, and the Services that its settings name.

    ``before`` and ``after`` are the states around a block, so that pods count that existed at either time.
    """

    def __init__(
        self, cluster: ConnectedCluster, before: ClusterState, after: ClusterState
    ) -> None:
        self.objects: set[ObjectRef] = set()
        self.outside_hosts: set[str] = set()
        """The names and addresses outside the cluster that the pods call."""
        self._cluster = cluster
        self._after = after

        # A selector or a label may have changed, so both versions of an object count.
        services = [*before.of_kind("Service"), *after.of_kind("Service")]
        self._pods = [*before.of_kind("Pod"), *after.of_kind("Pod")]
        self._services = grouped((ObjectRef.of(service), service) for service in services)
        self._workloads = grouped((_workload_key(pod), pod) for pod in self._pods)
        self._resolver = Services(services)
        self._seen_workloads: set[tuple[str, object]] = set()

    def add(self, obj: Object) -> None:
        """Adds a Service or a pod, and all that it depends on."""
        if obj["kind"] == "Service":
            self._add_service(ObjectRef.of(obj))
        else:
            self._add_workload(obj)

    def add_replicas(self, suspects: Iterable[ObjectRef]) -> None:
        """Adds those of the ``suspects`` that replicate one of the databases. A replica calls its primary, which may
        wait for it."""
        stateful = [pod for pod in self._members() if _is_stateful(pod)]
        names = set(suspects)
        for pod in self._pods:
            if ObjectRef.of(pod) not in names or not _is_stateful(pod):
                continue

            called = [_service_ref(target) for target in self._declared_targets(pod)]
            if any(self._selected(service, stateful) for service in called):
                self._add_workload(pod)

    def add_connections(self) -> None:
        """Adds what the pods have connections to. That finds the addresses which are part of an image."""
        asked: set[ObjectRef] = set()
        while pending := [pod for pod in self._serving() if ObjectRef.of(pod) not in asked]:
            for pod in pending:
                asked.add(ObjectRef.of(pod))
                self._add_called(pod)

    def add_servers(self, suspects: Iterable[ObjectRef]) -> None:
        """Adds the workloads of those ``suspects`` that have one of the pods as a client. That finds the calls of
        pods whose own connections cannot be read."""
        names = set(suspects)
        workloads = {_workload_key(pod) for pod in self._pods if ObjectRef.of(pod) in names}
        members = [pod for pod in self._members() if not pod["spec"].get("hostNetwork")]
        own_addresses = {value_at(pod, "status.podIP") for pod in members}

        for pod in filter(is_serving, self._after.of_kind("Pod")):
            if _workload_key(pod) not in workloads or not self._is_near(pod):
                continue
            if own_addresses & peers_of(self._cluster, pod).clients:
                self._add_workload(pod)

    def _is_near(self, pod: Object) -> bool:
        """Whether a pod is in a namespace of the run or of the measured objects. No command runs in other pods."""
        return pod["metadata"]["namespace"] in self._after.own_namespaces

    def _add_called(self, pod: Object) -> None:
        for ip in peers_of(self._cluster, pod).servers:
            address = Address(ip, 0, is_certain=True, may_be_outside=True)
            resolved = self._resolver.resolve(address, pod["metadata"]["namespace"])
            if resolved:
                self._add_target(resolved[0])

            for other in self._pods:
                if value_at(other, "status.podIP") == ip and not other["spec"].get("hostNetwork"):
                    self._add_workload(other)

    def _members(self) -> list[Object]:
        return [pod for pod in self._pods if ObjectRef.of(pod) in self.objects]

    def _serving(self) -> list[Object]:
        pods = filter(is_serving, self._after.of_kind("Pod"))
        return [pod for pod in pods if ObjectRef.of(pod) in self.objects and self._is_near(pod)]

    def _add_target(self, target: str) -> None:
        kind, _, name = parts_of(target)
        if kind:
            self._add_service(_service_ref(target))
        else:
            self.outside_hosts.add(name)

    def _add_service(self, service: ObjectRef) -> None:
        if service in self.objects:
            return

        self.objects.add(service)
        for pod in self._selected(service, self._pods):
            self._add_workload(pod)

    def _selected(self, service: ObjectRef, pods: Iterable[Object]) -> list[Object]:
        selectors = [version["spec"].get("selector") for version in self._services.get(service, ())]
        neighbours = [pod for pod in pods if pod["metadata"]["namespace"] == service.namespace]
        return [
            pod
            for pod in neighbours
            if any(covers(selector, labels_of(pod)) for selector in selectors)
        ]

    def _add_workload(self, pod: Object) -> None:
        """Adds all pods of a pod's workload: a Service may select only the primary of a database."""
        key = _workload_key(pod)
        if key in self._seen_workloads:
            return
        self._seen_workloads.add(key)

        members = self._workloads.get(key, [pod])
        for member in members:
            self.objects.add(ObjectRef.of(member))
            self.objects.add(ObjectRef("Node", member["spec"].get("nodeName", "")))

        # The first and the last may be from before and after a rollout.
        targets = {*self._declared_targets(members[0]), *self._declared_targets(members[-1])}
        for target in targets:
            self._add_target(target)

    def _declared_targets(self, pod: Object) -> Iterator[str]:
        """Yields the Services and outside hosts that a pod's variables, arguments, ConfigMaps and Secrets name."""
        spec = pod["spec"]
        namespace = pod["metadata"]["namespace"]
        config_maps = {
            (namespace, name): self._data("ConfigMap", name, namespace)
            for name in set(config_map_names(spec))
        }
        texts = [(key, text) for _, _, key, text in settings(spec, namespace, config_maps)]

        for name in set(secret_names(spec)):
            for key, encoded in self._data("Secret", name, namespace).items():
                texts.append((key, base64.b64decode(encoded).decode(errors="replace")))

        for key, text in texts:
            for address in addresses(text, key):
                resolved = self._resolver.resolve(address, namespace)
                if resolved:
                    yield resolved[0]

    def _data(self, kind: str, name: str, namespace: str) -> dict[str, str]:
        resource = without_masking(self._cluster.client).resource("v1", kind)
        with ApiError.suppress(403, 404):
            return dict(resource.get(name, namespace).get("data") or {})
        return {}


def _workload_key(pod: Object) -> tuple[str, object]:
    return pod["metadata"]["namespace"], workload_of(pod)


def _is_stateful(pod: Object) -> bool:
    return workload_of(pod).kind == "StatefulSet"


def _service_ref(target: str) -> ObjectRef:
    _, namespace, name = parts_of(target)
    return ObjectRef("Service", name, namespace)
