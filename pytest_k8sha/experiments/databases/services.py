"""Finds the Services for writes and for reads of a database, and checks which members they lead to.

The role of a Service comes from the first of these that says one: its selector (``role: primary``), its own labels, the
leader lock in its Endpoints, and the suffix of its name (``-rw``).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, slices_of
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.ports import numbers_by_name, target_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.wait import wait_at_most

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.pod_database import PodDatabase

WRITE = "write"
READ = "read"

SERVICE_TIMEOUT = 30.0
"""Seconds for a write Service to lead to a new primary."""

_VALUES = {WRITE: "master|primary|leader", READ: "replicas?|slave|secondary|standby|read"}
"""The label values with which a selector asks for a role."""

_KEYS = {role: f"(.*[/._-])?(is)?({values})" for role, values in _VALUES.items()}
"""The label keys that do so with the value ``true``, such as ``isMaster``."""

_SCOPE_KEYS = ("cluster-name", "patroni", "scope")
"""The endings of the pod label that names the Endpoints in which the primary holds its lock."""

_SUFFIXES = {
    WRITE: "rw|write|writer|master|primary|leader",
    READ: "ro|read|reader|repl|replicas?|slaves?|secondary",
}
"""The last words of Service names that stand for a role."""


@dataclass(frozen=True)
class DatabaseService:
    """A Service of a database. ``role`` is `WRITE`, `READ`, or empty if nothing says which."""

    name: str
    role: str
    selects_role: bool
    selector: Mapping[str, str]
    endpoints: tuple[str, ...]
    """The pod of each ready endpoint, or its address if that is not a member."""
    has_other_shards: bool = False
    """Whether it also leads to other shards. ``endpoints`` leaves those out."""
    port: int = 0
    """The port that clients connect to. A headless Service does not translate ports."""

    def problem(self, primaries: Collection[str], members: Collection[str]) -> str:
        """Returns what is wrong with its endpoints, or an empty string."""
        if not self.endpoints:
            if self.role == READ and set(members) <= set(primaries):
                return ""  # there is no replica to read from
            if self.has_other_shards:
                return "it leads only to other shards"

            labels = ",".join(f"{key}={value}" for key, value in self.selector.items())
            if labels:
                return f"it has no ready endpoint: no ready pod has the labels {labels}"
            return "it has no endpoint"

        allowed = set(primaries if self.role == WRITE else members)
        if self.role == READ and self.selects_role and len(primaries) == 1:
            allowed -= set(primaries)

        unexpected = sorted(set(self.endpoints) - allowed)
        if not unexpected:
            return ""

        return f"it leads to {', '.join(unexpected)}, and the primary is {', '.join(primaries)}"


def services_of(database: PodDatabase) -> list[DatabaseService]:
    """Returns the Services that lead to the database's port, or would if a member had the role that they select."""
    cluster = database.cluster
    namespace = database.namespace
    pods = database.pods()
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice").list(namespace)
    services = cluster.resource("v1", "Service").list(namespace)
    return classify(
        services, slices, pods, database.login.port or database.engine.port, database.other_shards()
    )


def await_write_services(
    database: PodDatabase, primaries: Callable[[], Collection[str]]
) -> dict[str, str]:
    """Waits until the write Services lead only to the primaries. Returns what is then wrong with each, by name."""
    problems: dict[str, str] = {}

    def all_correct() -> bool:
        services = [service for service in services_of(database) if service.role == WRITE]
        current = primaries() if services else ()
        problems.update(
            {service.name: service.problem(current, current) for service in services if current}
        )
        return not any(problems.values())

    wait_at_most(
        all_correct, goal="the Services lead to the primary", timeout=SERVICE_TIMEOUT, interval=1.0
    )
    return problems


def classify(
    services: Sequence[Object],
    slices: Sequence[Object],
    pods: Sequence[Object],
    port: int,
    other_shards: Sequence[Object] = (),
) -> list[DatabaseService]:
    """Returns those of ``services`` that belong to the member ``pods``. ``other_shards`` are the pods of the other
    shards of the same database."""
    members = _by_address(pods)
    shard_addresses = _by_address(other_shards).keys()
    targets: set[int | str] = {port, *_port_names(pods, port)}

    # Any node of a sharded database redirects its clients, so a StatefulSet NAME-leader may hold replicas too.
    workloads = set()
    if other_shards:
        workloads = {controller(pod).get("name", "") for pod in (*pods, *other_shards)}
    no_roles = {name.rpartition("-")[2] for name in workloads}

    matching = []
    for service in services:
        name = name_of(service)
        spec = service["spec"]
        ports = _ports_leading_to(spec, targets)
        if not ports or spec.get("externalName"):
            continue

        addresses = _addresses(name, services, slices)
        leads_to_member = bool(addresses & members.keys())
        if not leads_to_member and not _is_meant_for(service, pods, addresses, no_roles):
            continue

        role = _declared_role(service, slices, pods, no_roles)
        if not role and name not in workloads:
            role = role_of_name(name)

        selector = spec.get("selector") or {}
        endpoints = {members.get(address, address) for address in addresses - shard_addresses}
        database_service = DatabaseService(
            name,
            role,
            selects_role=bool(_roles(selector, no_roles)),
            selector=selector,
            endpoints=tuple(sorted(endpoints)),
            has_other_shards=bool(addresses & shard_addresses),
            port=port if spec.get("clusterIP") == "None" else ports[0],
        )
        matching.append(database_service)

    return matching


def _port_names(pods: Sequence[Object], port: int) -> Iterator[str]:
    for pod in pods:
        for name, number in numbers_by_name(long_running(pod["spec"])).items():
            if number == port:
                yield name


def _ports_leading_to(spec: Object, targets: Collection[int | str]) -> list[int]:
    ports = spec.get("ports") or []
    return [port["port"] for port in ports if target_of(port) in targets]


def _is_meant_for(
    service: Object, pods: Sequence[Object], addresses: set[str], no_roles: Collection[str]
) -> bool:
    """Whether a Service that leads to no member would lead to one that had the role that it asks for."""
    selector = service["spec"].get("selector")
    if selector:
        rest = _without(selector, _roles(selector, no_roles))
        # A selector with nothing but a role could be any database's. It counts if it leads nowhere.
        return _matches(rest, pods) if rest else not addresses

    if _is_lock(service, pods):
        return True

    rest = _without(labels_of(service), _role_labels(service, no_roles))
    return not addresses and _matches(rest, pods)


def _declared_role(
    service: Object, slices: Sequence[Object], pods: Sequence[Object], no_roles: Collection[str]
) -> str:
    """Returns the role that the selector, the labels or the leader lock of a Service stands for, if any."""
    selector = service["spec"].get("selector") or {}
    roles = [*_roles(selector, no_roles).values(), *_role_labels(service, no_roles).values()]
    if roles:
        return roles[0]
    if selector:
        return ""

    # Without a selector, the primary writes its own address to the Endpoints that hold its lock.
    own_slices = slices_of(name_of(service), slices)
    names_leader = any("leader" in annotations_of(item) for item in own_slices)
    return WRITE if names_leader or _is_lock(service, pods) else ""


def _is_lock(service: Object, pods: Sequence[Object]) -> bool:
    """Whether a Service has the name of the Endpoints in which these pods hold their leader lock."""
    return any(_is_scope(name_of(service), pod) for pod in pods)


def _role_labels(service: Object, no_roles: Collection[str]) -> dict[str, str]:
    roles = _roles(labels_of(service), no_roles)
    return {key: role for key, role in roles.items() if "role" in key.lower()}


def _without(labels: Mapping[str, str], keys: Collection[str]) -> dict[str, str]:
    return {key: value for key, value in labels.items() if key not in keys}


def role_of_name(name: str) -> str:
    """Returns the role that the suffix of a name stands for, or an empty string."""
    return _role(_SUFFIXES, name.rpartition("-")[2])


def _by_address(pods: Sequence[Object]) -> dict[str, str]:
    return {ip["ip"]: name_of(pod) for pod in pods for ip in pod["status"].get("podIPs") or []}


def _addresses(name: str, services: Sequence[Object], slices: Sequence[Object]) -> set[str]:
    """Returns the ready addresses of a Service. The cluster IP of another Service stands for that one's addresses."""
    addresses = set()
    for endpoint in ready_endpoints(slices_of(name, slices)):
        addresses.update(endpoint["addresses"])

    siblings = [service for service in services if name_of(service) != name]
    for other in siblings:
        spec = other["spec"]
        cluster_ips = addresses & {spec.get("clusterIP"), *(spec.get("clusterIPs") or [])}
        if cluster_ips:
            addresses -= cluster_ips
            addresses |= _addresses(name_of(other), siblings, slices)
    return addresses


def _matches(labels: Mapping[str, str], pods: Sequence[Object]) -> bool:
    return any(covers(labels, labels_of(pod)) for pod in pods)


def _is_scope(name: str, pod: Object) -> bool:
    return any(value == name and key.endswith(_SCOPE_KEYS) for key, value in labels_of(pod).items())


def _roles(labels: Mapping[str, str], ignored_values: Collection[str]) -> dict[str, str]:
    """Returns the role that each label stands for, by key, and leaves out the other labels."""
    roles = {}
    for key, value in labels.items():
        if value.lower() in {"true", "yes"}:
            roles[key] = _role(_KEYS, key)
        elif value.lower() in {"false", "no"} and _role(_KEYS, key) == WRITE:
            roles[key] = READ
        elif value not in ignored_values:
            roles[key] = _role(_VALUES, value)

    return {key: role for key, role in roles.items() if role}


def _role(patterns: Mapping[str, str], text: str) -> str:
    """Returns the first role whose pattern matches the whole text; empty if none does."""
    for role, pattern in patterns.items():
        if re.fullmatch(pattern, text, re.IGNORECASE):
            return role
    return ""
