"""The loss of each image registry."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts.registries import parse
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.endpoints import load_balancer_addresses
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.workloads import remedies
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.models.workloads.purposes import purposes
from pytest_k8sha.whatif.outages.model import Outage, Running, running, some

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


class Registries:
    """The registries from which the running workloads pull."""

    def __init__(
        self, inventory: Inventory, calls: DependencyMap, namespaces: Collection[str]
    ) -> None:
        self._inventory = inventory
        self._calls = calls
        self._namespaces = namespaces

    def outages(self, workloads: Sequence[Running]) -> list[Outage]:
        """Returns the loss of each registry, first that of the most workloads."""
        users: dict[str, list[Running]] = {}
        for user in workloads:
            for registry in set(map(registry_of, all_containers(user.pod["spec"]))) - {""}:
                users.setdefault(registry, []).append(user)

        ordered = sorted(users, key=lambda registry: (-len(users[registry]), registry))
        return [self._outage(registry, users[registry]) for registry in ordered]

    def _outage(self, registry: str, users: list[Running]) -> Outage:
        workloads = [user.workload for user in users]
        pulling = [user.workload for user in users if _always_pulled(user.pod["spec"], registry)]

        effect = f"pods keep running; new ones of {some(workloads)} need a node that has the image"
        if pulling:
            effect += f"; {some(pulling)} cannot even restart a container"

        findings = list(self._own_images(registry, workloads))
        for workload in pulling:
            findings += self._needless_pulls(registry, workload)
        return Outage(f"registry {registry}", effect, len(workloads), findings)

    def _needless_pulls(self, registry: str, workload: Workload) -> Iterator[Finding]:
        # The template has no injected containers, whose policy its owner cannot change.
        names = [c["name"] for c in _always_pulled(workload.pod, registry) if image_of(c).is_pinned]
        if not names or not is_judged(workload.namespace, self._namespaces):
            return
        if str(workload.ref) not in self._critical or workload.namespace in self._forced_to_pull:
            return

        observation = (
            f"container {listed(names)} has a pinned image and imagePullPolicy: Always: if it is killed while "
            f"{registry} is unreachable, it cannot restart, and its pod stays unready"
        )
        remedy = (
            f"set imagePullPolicy: IfNotPresent for container {listed(names)} of {workload}, unless an admission "
            "policy requires Always; if you overwrite its tag, first pin the image by its digest"
        )
        yield Finding.failed(
            workload,
            observation,
            remedy=remedies.for_workload(workload, remedy),
            code=f"restart-needs-registry:{registry}",
            title=f"{{object}} {{has|have}} containers that cannot restart while {registry} is down, such as those "
            f"of {workload}",
        )

    @cached_property
    def _critical(self) -> set[str]:
        """The cluster DNS, entry points, databases, and the backends of routes."""
        return {*purposes(self._inventory), *self._calls.route_backends}

    @cached_property
    def _forced_to_pull(self) -> set[str]:
        """The namespaces in which admission seems to set ``Always``, as AlwaysPullImages does to separate tenants."""
        overridden = set()
        free = set()
        everything = running(self._inventory, ())
        for workload, pod in everything:
            if not all(map(_pulls_always, long_running(pod["spec"]))):
                free.add(workload.namespace)
            elif not all(map(_pulls_always, long_running(workload.pod))):
                overridden.add(workload.namespace)

        if not overridden:
            return set()
        # Where all templates say Always themselves, only the other namespaces show the plugin.
        return overridden | ({workload.namespace for workload, _ in everything} - free)

    def _own_images(self, registry: str, users: list[Workload]) -> Iterator[Finding]:
        """Reports a registry in the cluster that holds the images of its own servers, or of what they call."""
        servers = self._servers(registry)
        needed = self._with_callees(servers)
        stuck = sorted((user for user in users if str(user.ref) in needed), key=str)
        if not stuck:
            return

        yield Finding.failed(
            stuck[0],
            f"registry {registry} needs {listed(stuck)}, and also holds the image: once these pods are down, "
            "they cannot start on a node that lacks it",
            remedy=f"pull the images of {listed(stuck)} from a registry outside this cluster",
            code=f"registry-needs-itself:{registry}",
            related=stuck[1:],
        )

    def _servers(self, registry: str) -> set[str]:
        """Returns the workloads behind a route or a Service with the address of the registry."""
        host, _, port = registry.partition(":")
        servers: set[str] = set()
        if port in {"", "80", "443"}:
            services = self._routes.get(host, [])
            # A host that is shared by several applications does not show which one is the registry.
            if len({parts_of(service)[1] for service in services}) == 1:
                for name in services:
                    servers.update(self._calls.backends.get(name, ()))

        for service in self._services.get(f"{host}:{port or 443}", ()):
            templates = self._inventory.indexes.template_labels(service["metadata"]["namespace"])
            selected = templates.select({"matchLabels": service["spec"]["selector"]})
            servers.update(str(workload.ref) for workload in selected)
        return servers

    def _with_callees(self, servers: set[str]) -> set[str]:
        """Adds what the servers call in their namespace. Calls to others are often optional, such as for traces."""
        needed = set(servers)
        for edge in self._calls.needed:
            if edge.caller in servers and parts_of(edge.caller)[1] == parts_of(edge.target)[1]:
                needed.update(self._calls.backends.get(edge.target, ()))
        return needed

    @cached_property
    def _routes(self) -> dict[str, list[str]]:
        """The Services behind each host."""
        return grouped((e.detail, e.target) for e in self._calls.edges if e.source == "route")

    @cached_property
    def _services(self) -> dict[str, list[Object]]:
        """The Services that select pods, by each ``HOST:PORT`` under which a node may reach them."""
        pairs = []
        for service in self._inventory.services:
            if value_at(service, "spec.selector"):
                pairs += [(address, service) for address in _addresses(service)]
        return grouped(pairs)


def _addresses(service: Object) -> Iterator[str]:
    name = f"{name_of(service)}.{service['metadata']['namespace']}.svc"
    hosts = [name, f"{name}.cluster.local", service["spec"].get("clusterIP")]
    hosts += load_balancer_addresses(service)

    for port in service["spec"].get("ports") or ():
        for host in filter(None, hosts):
            yield f"{host}:{port['port']}"
        if port.get("nodePort"):
            yield f"localhost:{port['nodePort']}"
            yield f"127.0.0.1:{port['nodePort']}"


def registry_of(container: Object) -> str:
    """Returns the registry from which a container is pulled; empty if there is none."""
    image = parse(container.get("image", ""))
    if not image or container.get("imagePullPolicy") == "Never":
        return ""
    return image.registry


def _always_pulled(spec: Object, registry: str) -> list[Object]:
    """Returns the containers whose restart needs the registry. An init container does not run again."""
    return [c for c in long_running(spec) if _pulls_always(c) and registry_of(c) == registry]


def _pulls_always(container: Object) -> bool:
    return container.get("imagePullPolicy") == "Always"
