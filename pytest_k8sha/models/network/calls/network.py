"""The pods, Services and policies of a cluster or of manifests, as the ends of connections."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import cache, cached_property
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.dependencies.declared import pods_by_workload
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.label_index import LabelIndex, SelectorIndex
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.ports import protocol_of, target_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network.endpoints import Namespace, Pod

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.policy import Direction, Policy
    from pytest_k8sha.models.network.rules import Rules

_POD_KINDS = {
    "apps": ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"),
    "batch": ("CronJob", "Job"),
    "": ("Pod",),
}
NO_ADDRESS = "192.0.2.1"
"""Stands for the address of a pod that does not exist yet."""
MAX_PODS = 10
"""So many pods with different labels stand for one end of a call."""


class Endpoint(NamedTuple):
    """A port of a pod."""

    pod: Pod
    protocol: str
    port: int


class Network:
    """Reads each namespace on first use. A `Pod` here has the name of its workload, as in ``Deployment shop/web``.

    ``objects`` lists a kind by its API group and name. Unless ``is_whole_cluster``, any object may be missing.
    """

    def __init__(
        self, objects: Callable[[str, str], list[Object]], rules: Rules, *, is_whole_cluster: bool
    ) -> None:
        self.objects = objects
        self.rules = rules
        self.is_whole_cluster = is_whole_cluster
        self.policies = grouped((policy.namespace, policy) for policy in rules.policies)
        self.workloads_in = cache(self._workloads_in)
        self.pods_of = cache(self._pods_of)
        self._backends: dict[int, list[Pod]] = {}
        self._label_index = cache(self._build_label_index)
        self._policy_index = cache(self._build_policy_index)

    @cached_property
    def namespaces(self) -> dict[str, Namespace]:
        """The namespaces whose labels are known."""
        known = {}
        for obj in self.objects("", "Namespace"):
            name = name_of(obj)
            known[name] = Namespace(name, {**labels_of(obj), NAMESPACE_NAME: name})
        return known

    @cached_property
    def services(self) -> dict[str, Object]:
        """The Services with a selector, by ``Service namespace/name``."""
        services = {}
        for obj in self.objects("", "Service"):
            if value_at(obj, "spec.selector"):
                services[f"Service {obj['metadata']['namespace']}/{name_of(obj)}"] = obj
        return services

    @cached_property
    def services_by_port(self) -> dict[tuple[str, int], list[Object]]:
        """The Services that translate a port to another, by their namespace and that port."""
        pairs = []
        for service in self.services.values():
            for entry in service["spec"].get("ports") or ():
                if target_of(entry) != entry["port"]:
                    pairs.append(((service["metadata"]["namespace"], entry["port"]), service))
        return grouped(pairs)

    def has_policies(self, namespace: str) -> bool:
        return bool(self.rules.admin) or namespace in self.policies

    def isolating(self, pod: Pod, direction: Direction) -> list[Policy]:
        """Returns the NetworkPolicies that restrict one direction of a pod."""
        if pod.host_network:
            return []
        selecting = self._policy_index(pod.namespace.name).matching(pod.labels)
        return [policy for policy in selecting if direction in policy.directions]

    def select(self, namespace: str, labels: Mapping[str, str]) -> list[Pod]:
        """Returns pods of a namespace that have these labels, except those of Jobs."""
        selected = self._label_index(namespace).select({"matchLabels": labels})
        return [self._pod(name, obj) for name, obj in islice(selected, MAX_PODS)]

    def select_anywhere(self, labels: Mapping[str, str]) -> list[Pod]:
        pods = []
        for namespace in self._by_namespace:
            pods += self.select(namespace, labels)
        return pods

    def backends(self, service: Object) -> list[Pod]:
        selector = value_at(service, "spec.selector")
        if selector and id(service) not in self._backends:
            self._backends[id(service)] = self.select(service["metadata"]["namespace"], selector)
        return self._backends.get(id(service), [])

    def endpoints(self, service: Object, port: int = 0) -> list[Endpoint]:
        """Returns where a port of a Service leads, or with 0 where any does. Policies see only these ports."""
        entries = [each for each in service["spec"].get("ports") or () if port in {0, each["port"]}]
        if port and service["spec"].get("clusterIP") == "None":
            entries.append({"port": port})  # its clients connect to the pods, on any port

        endpoints = []
        for pod in self.backends(service):
            for entry in entries:
                number = pod.target_port(entry)
                if number:
                    endpoints.append(Endpoint(pod, protocol_of(entry), number))
        return endpoints

    def spec_of(self, workload: str) -> Object:
        """Returns the pod spec of a workload that has `pods_of`."""
        _, namespace, _ = parts_of(workload)
        return dict(self.workloads_in(namespace)[workload][0]["spec"])

    @cached_property
    def _by_namespace(self) -> dict[str, list[Object]]:
        objects = []
        for group, kinds in _POD_KINDS.items():
            for kind in kinds:
                objects += self.objects(group, kind)
        return grouped((obj["metadata"]["namespace"], obj) for obj in objects)

    def _workloads_in(self, namespace: str) -> dict[str, list[Object]]:
        """Returns the pods of each workload, one for each set of labels; without pods, its template."""
        objects = list(_distinct(self._by_namespace.get(namespace, [])))
        workloads = {}
        for name, members in sorted(pods_by_workload(objects).items()):
            pods = [member for member in members if member.get("kind") == "Pod"] or members
            workloads[name] = [pod for pod in pods if value_at(pod, "spec.containers")]
        return workloads

    def _pods_of(self, workload: str) -> list[Pod]:
        _, namespace, _ = parts_of(workload)
        objects = self.workloads_in(namespace).get(workload, [])
        return [self._pod(workload, obj) for obj in objects[:MAX_PODS]]

    def _pod(self, workload: str, obj: Object) -> Pod:
        _, name, _ = parts_of(workload)
        namespace = self.namespaces.get(name) or Namespace(name, {NAMESPACE_NAME: name})
        metadata = {"name": workload, "labels": labels_of(obj)}
        status = {"podIP": value_at(obj, "status.podIP") or NO_ADDRESS}
        return Pod.of({"metadata": metadata, "spec": obj["spec"], "status": status}, namespace)

    def _build_label_index(self, namespace: str) -> LabelIndex[tuple[str, Object]]:
        return LabelIndex((labels_of(obj), (name, obj)) for name, obj in self._servers(namespace))

    def _servers(self, namespace: str) -> Iterator[tuple[str, Object]]:
        for name, objects in self.workloads_in(namespace).items():
            kind, _, _ = parts_of(name)
            if kind not in _POD_KINDS["batch"]:
                yield from ((name, obj) for obj in objects)

    def _build_policy_index(self, namespace: str) -> SelectorIndex[Policy]:
        policies = sorted(self.policies.get(namespace, ()), key=str)
        return SelectorIndex(
            (policy.spec.pod_selector.model_dump(by_alias=True, exclude_none=True), policy)
            for policy in policies
        )


def _distinct(objects: list[Object]) -> Iterator[Object]:
    """Leaves out what is stopped, and the pods that have the owner and the labels of an earlier one."""
    seen = set()
    for obj in objects:
        if obj["kind"] == "Pod":
            key = (owner_of(obj).get("uid") or name_of(obj), *labels_of(obj).items())
            if key not in seen and not is_terminated(obj):
                seen.add(key)
                yield obj
        elif not _is_stopped(obj):
            yield obj


def _is_stopped(obj: Object) -> bool:
    if obj["kind"] == "ReplicaSet":  # it only links pods to their Deployment
        return False
    return value_at(obj, "spec.replicas") == 0 or bool(value_at(obj, "spec.suspend"))
