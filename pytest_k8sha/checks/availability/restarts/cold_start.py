"""Finds cycles among webhooks, cluster DNS and storage that keep them from starting once all pods are down.

A component is the server of a webhook, cluster DNS, a CSI driver or a file server. It needs another one if its pods
cannot start without it. For example, a webhook's pod mounts a volume of a CSI driver, whose pods that webhook must
admit. A cycle of certain needs fails; one with an uncertain need is inconclusive.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at
from pytest_k8sha.core.kubernetes.owners import controller, is_mirror_pod
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.admission import admission_requests

if TYPE_CHECKING:
    from pytest_k8sha.models.admission.webhooks import Hook
    from pytest_k8sha.models.restarts.lookup import Lookup

DNS = "cluster DNS"
# Matches /var/lib/kubelet/plugins/ebs.csi.aws.com/, where a CSI driver puts its socket.
_PLUGIN_FOLDER = re.compile(r"/(?:csi-)?plugins/([^/]+\.[^/]+)/?$")
# Matches https://vault.vault.svc and db.shop.svc.cluster.local:5432.
_SERVICE_ADDRESS = re.compile(r"://[\w.-]+\.svc\b|\.svc(\.[\w.]+)?:\d")
_ADMITTED = "must be admitted by the webhook of"
_MOUNTS = "mounts a volume of"
_MAY_MOUNT = "mounts a volume whose CSI driver may be"


class _Need(NamedTuple):
    """Why one component needs another. ``relation`` is the phrase that joins them in a message."""

    relation: str
    certain: bool = True


class ColdStart:
    """The components that other pods need in order to start, and what each of them needs."""

    def __init__(
        self,
        lookup: Lookup,
        hooks: Sequence[Hook],
        pods: Sequence[Object],
        services: Sequence[Object],
    ) -> None:
        self._lookup = lookup
        # Only a webhook that fails closed, and that runs in this cluster, can keep pods from starting.
        self._hooks = [hook for hook in hooks if hook.fails and hook.pods]
        self._pods = [pod for pod in pods if not is_terminated(pod)]

        self._services: dict[str | None, Object] = {}
        for service in services:
            address = value_at(service, "spec.clusterIP")
            if address:
                self._services[address] = service

        self._members = {hook.place: list(hook.pods) for hook in self._hooks}
        """The pods of each component."""
        self._refs = {hook.place: hook.ref for hook in self._hooks}
        for pod in self._pods:
            components = [ObjectRef.for_name(DNS)] if is_dns(pod) else self._plugins(pod)
            for ref in components:
                self._refs[str(ref)] = ref
                self._members.setdefault(str(ref), []).append(pod)

    def results(self, namespaces: Collection[str]) -> Iterator[Finding]:
        """Yields a result for each component in the namespaces, or for all if none is given."""
        graph = self._graph()
        certain = {}
        for component, needs in graph.items():
            certain[component] = {name: need for name, need in needs.items() if need.certain}

        for component in graph:
            ref = self._refs[component]
            namespace = self._members[component][0]["metadata"]["namespace"]
            if namespaces and namespace not in namespaces:
                continue

            steps = _cycle(certain, component)
            if steps:
                yield _failure(ref, steps, namespace)
                continue

            steps = _cycle(graph, component)
            if not steps:
                yield Finding.passed(ref, "it is not part of a dependency cycle")
                continue

            doubt = "matchConditions exclude the pods"
            if any(relation == _MAY_MOUNT for relation, _ in steps):
                doubt = "the driver runs elsewhere"
            yield Finding.inconclusive(ref, f"unless {doubt}, {_describe(steps)}")

    def _graph(self) -> dict[str, dict[str, _Need]]:
        """Returns what each component needs in order to start."""
        graph: dict[str, dict[str, _Need]] = {}
        # A volume can add its server as a component.
        while pending := sorted(self._members.keys() - graph.keys()):
            for component in pending:
                graph[component] = self._common_needs(component)
        return graph

    @cached_property
    def _drivers(self) -> set[str]:
        """The names of the CSI drivers. A driver need not have a CSIDriver object."""
        volumes = self._lookup.by_name("PersistentVolume").values()
        return {
            *self._lookup.by_name("CSIDriver"),
            *filter(None, (value_at(v, "spec.csi.driver") for v in volumes)),
        }

    def _plugins(self, pod: Object) -> list[ObjectRef]:
        """Returns the CSI drivers that a pod runs. A kubelet plugin that names no driver is known by its DaemonSet."""
        owner = controller(pod)
        if owner.get("kind") != "DaemonSet":
            return []

        volumes = pod["spec"].get("volumes") or ()
        paths = [value_at(volume, "hostPath.path") or "" for volume in volumes]
        names = set()
        for path in paths:
            match = _PLUGIN_FOLDER.search(path)
            if match and match[1] in self._drivers:
                names.add(match[1])

        registers_plugin = any(path.rstrip("/").endswith("/plugins_registry") for path in paths)
        if not names and registers_plugin:
            names = self._drivers.intersection(re.findall(r"[\w.-]+", _settings(pod["spec"])))
            if not names:
                namespace = pod["metadata"]["namespace"]
                return [ObjectRef("DaemonSet", owner["name"], namespace, "apps/v1")]

        return [ObjectRef("CSIDriver", name, api_version="storage.k8s.io/v1") for name in names]

    def _common_needs(self, component: str) -> dict[str, _Need]:
        """Returns what every pod of a component needs, since one pod that can start is enough. One pod of each
        controller is examined."""
        samples = {controller(pod).get("uid") or id(pod): pod for pod in self._members[component]}
        # A certain need sorts last, and so replaces an uncertain one of the same component.
        first, *others = [dict(sorted(self._needs(pod))) for pod in samples.values()]
        common = set(first).intersection(*others)
        return {name: need for name, need in first.items() if name in common}

    def _needs(self, pod: Object) -> Iterator[tuple[str, _Need]]:
        """Yields each component that a pod needs in order to start, and why."""
        spec = pod["spec"]
        namespace = pod["metadata"]["namespace"]
        if not is_mirror_pod(pod):  # a static pod starts without the API server
            home = self._lookup.find("Namespace", namespace) or {"metadata": {"name": namespace}}
            requests = list(admission_requests.to_start(pod, home))
            for hook in self._hooks:
                matched = hook.matches(requests)
                if matched is not False:
                    yield hook.place, _Need(_ADMITTED, certain=bool(matched))

        volumes = [
            value_at(self._lookup.volume_of(claim, namespace), "spec")
            for claim in claim_names(spec)
        ]
        for volume in (*volumes, *(spec.get("volumes") or ())):
            driver = value_at(volume, "csi.driver")
            if driver:
                if f"CSIDriver {driver}" in self._members:
                    yield f"CSIDriver {driver}", _Need(_MOUNTS)
                else:
                    plugins = [name for name in self._members if name.startswith("DaemonSet ")]
                    yield from ((name, _Need(_MAY_MOUNT, certain=False)) for name in plugins)

            address = value_at(volume, "nfs.server") or value_at(
                volume, "csi.volumeAttributes.server"
            )
            server = self._server(address)
            if server:
                yield server, _Need(_MOUNTS)

        if uses_cluster_dns(spec) and _SERVICE_ADDRESS.search(_settings(spec)) and not is_dns(pod):
            yield DNS, _Need("resolves a Service name with")

    def _server(self, address: str | None) -> str:
        """The component of the Service at the address of a file server; empty if it is outside the cluster."""
        match = re.match(r"([\w-]+)\.([\w-]+)\.svc\b", address or "")
        service = (
            self._lookup.find("Service", match[1], match[2])
            if match
            else self._services.get(address)
        )
        if service is None:
            return ""

        namespace = service["metadata"]["namespace"]
        selector = service["spec"].get("selector")
        ref = ObjectRef("Service", service["metadata"]["name"], namespace)
        candidates = (pod for pod in self._pods if pod["metadata"]["namespace"] == namespace)
        pods = [pod for pod in candidates if covers(selector, labels_of(pod))]
        if pods:
            self._refs[str(ref)] = ref
            self._members.setdefault(str(ref), pods)
        return str(ref)


def uses_cluster_dns(spec: Object) -> bool:
    policy: str = spec.get("dnsPolicy", "ClusterFirst")
    if policy == "ClusterFirst":  # with hostNetwork, it falls back to the node's resolver
        return not spec.get("hostNetwork")
    return policy == "ClusterFirstWithHostNet"


def is_dns(pod: Object) -> bool:
    return (
        labels_of(pod).get("k8s-app") in {"kube-dns", "coredns"}
        and pod["metadata"]["namespace"] == "kube-system"
    )


def _settings(spec: Object) -> str:
    """Returns the commands, arguments and environment of all containers as one text, to search in."""
    return str(
        [
            container.get(field)
            for container in all_containers(spec)
            for field in ("command", "args", "env")
        ]
    )


def _cycle(graph: Mapping[str, Mapping[str, _Need]], start: str) -> list[tuple[str, str]]:
    """The shortest cycle through a component, as pairs of a relation and the next component."""
    paths = deque([[("", start)]])
    visited = set()
    while paths:
        path = paths.popleft()
        for component, need in graph.get(path[-1][1], {}).items():
            if component == start:
                return [*path[1:], (need.relation, component)]
            if component not in visited:
                visited.add(component)
                paths.append([*path, (need.relation, component)])
    return []


def _describe(steps: list[tuple[str, str]]) -> str:
    return (
        f"it {', which '.join(map(' '.join, steps))}: once all their pods are down, none can start"
    )


def _failure(component: ObjectRef, steps: list[tuple[str, str]], namespace: str) -> Finding:
    """Returns the finding for a cycle of certain needs."""
    relations = {relation for relation, _ in steps}
    remedy = "move the volume to storage that does not depend on these pods"
    if _ADMITTED in relations:
        remedy = (
            "exclude the admitted pods with a selector of the webhook, if they can run without it"
        )

    if relations == {_ADMITTED}:
        return Finding.skipped(
            component, f"AVL-WBH-001 reports this cycle of webhooks: {_describe(steps)}"
        )

    return Finding.failed(
        component, _describe(steps), remedy=remedy, code="cold-start-cycle", namespace=namespace
    )
