"""Finds the Services for writes and for reads of a database, and checks which members they lead to."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import annotations_of, controller, labels_of, name_of
from pytest_k8sha.core.wait import wait_at_most

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.disaster_recovery.databases.pod_database import PodDatabase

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
    declared = [
        p
        for pod in pods
        for container in pod["spec"]["containers"]
        for p in container.get("ports") or []
    ]
    targets = {port, *(p["name"] for p in declared if p["containerPort"] == port and p.get("name"))}
    # Any node of a sharded database redirects its clients, so a StatefulSet NAME-leader may hold replicas too.
    workloads = (
        {controller(pod).get("name", "") for pod in (*pods, *other_shards)}
        if other_shards
        else set()
    )
    no_roles = {name.rpartition("-")[2] for name in workloads}
    matching = []
    for service in services:
        name = name_of(service)
        spec = service["spec"]
        selector = spec.get("selector") or {}
        labels = labels_of(service)
        ports = [
            p["port"] for p in spec.get("ports") or [] if p.get("targetPort", p["port"]) in targets
        ]
        if not ports or spec.get("externalName"):
            continue

        addresses = _addresses(name, services, slices)
        selected = _roles(selector, no_roles)
        labelled = {
            key: role for key, role in _roles(labels, no_roles).items() if "role" in key.lower()
        }
        is_lock = not selector and any(_is_scope(name, pod) for pod in pods)
        if selector:
            rest = {key: value for key, value in selector.items() if key not in selected}
            belongs = _matches(rest, pods) or not (rest or addresses)
        else:
            rest = {key: value for key, value in labels.items() if key not in labelled}
            belongs = is_lock or (not addresses and _matches(rest, pods))

        if not belongs and not addresses & members.keys():
            continue

        roles = [*selected.values(), *labelled.values()]
        if is_lock or any(
            "leader" in annotations_of(item) for item in _slices_of(name, slices) if not selector
        ):
            roles.append(WRITE)
        if name not in workloads:
            roles.append(role_of_name(name))

        endpoints = tuple(
            sorted({members.get(address, address) for address in addresses - shard_addresses})
        )
        role = next(iter(roles), "")
        has_other_shards = bool(addresses & shard_addresses)
        client_port = port if spec.get("clusterIP") == "None" else ports[0]
        matching.append(
            DatabaseService(
                name, role, bool(selected), selector, endpoints, has_other_shards, client_port
            )
        )
    return matching


def role_of_name(name: str) -> str:
    """Returns the role that the suffix of a name stands for, or an empty string."""
    return _role(_SUFFIXES, name.rpartition("-")[2])


def _by_address(pods: Sequence[Object]) -> dict[str, str]:
    return {ip["ip"]: name_of(pod) for pod in pods for ip in pod["status"].get("podIPs") or []}


def _slices_of(name: str, slices: Sequence[Object]) -> list[Object]:
    return [item for item in slices if labels_of(item).get("kubernetes.io/service-name") == name]


def _addresses(name: str, services: Sequence[Object], slices: Sequence[Object]) -> set[str]:
    """Returns the ready addresses of a Service. The cluster IP of another Service stands for that one's addresses."""
    addresses = {
        address
        for item in _slices_of(name, slices)
        for endpoint in item.get("endpoints") or []
        if (endpoint.get("conditions") or {}).get("ready") is not False
        for address in endpoint["addresses"]
    }
    siblings = [service for service in services if name_of(service) != name]
    for other in siblings:
        cluster_ips = addresses & {
            other["spec"].get("clusterIP"),
            *(other["spec"].get("clusterIPs") or []),
        }
        if cluster_ips:
            addresses = (addresses - cluster_ips) | _addresses(name_of(other), siblings, slices)
    return addresses


def _matches(labels: Mapping[str, str], pods: Sequence[Object]) -> bool:
    return bool(labels) and any(labels.items() <= labels_of(pod).items() for pod in pods)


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
    return next(
        (role for role, pattern in patterns.items() if re.fullmatch(pattern, text, re.IGNORECASE)),
        "",
    )
