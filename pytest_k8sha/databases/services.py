"""Finds the Services for writes and for reads of a database, and checks which members they lead to."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha._wait import eventually
from pytest_k8sha.errors import WaitTimeout
from pytest_k8sha.kube.objects import labels_of

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from pytest_k8sha.databases.pod_database import PodDatabase
    from pytest_k8sha.kube.resources import Object

WRITE, READ = "write", "read"

SERVICE_TIMEOUT = 30.0
"""Seconds for a write Service to lead to a new primary."""

_VALUES = {WRITE: "master|primary|leader", READ: "replicas?|slave|secondary|standby|read"}
"""The label values with which a selector asks for a role."""

_SUFFIXES = {WRITE: "rw|write|writer|master|primary|leader", READ: "ro|read|reader|repl|replicas?|slaves?|secondary"}


@dataclass(frozen=True)
class DatabaseService:
    """A Service of a database. ``role`` is `WRITE`, `READ`, or empty if neither its selector nor its name has one."""

    name: str
    role: str
    selects_role: bool
    selector: Mapping[str, str]
    endpoints: tuple[str, ...]
    """The pod of each ready endpoint, or its address if that is not a member."""

    def problem(self, primaries: Collection[str], members: Collection[str]) -> str:
        """Returns what is wrong with its endpoints, or an empty string."""
        if not self.endpoints:
            if self.role == READ and set(members) <= set(primaries):
                return ""  # there is no replica to read from
            labels = ",".join(f"{key}={value}" for key, value in self.selector.items())
            return f"it has no ready endpoint: no ready pod has the labels {labels}" if labels else "it has no endpoint"
        allowed = set(primaries if self.role == WRITE else members)
        if self.role == READ and self.selects_role and len(primaries) == 1:
            allowed -= set(primaries)
        unexpected = sorted(set(self.endpoints) - allowed)
        return f"it leads to {', '.join(unexpected)}, and the primary is {', '.join(primaries)}" if unexpected else ""


def services_of(database: PodDatabase) -> list[DatabaseService]:
    """Returns the Services that lead to the database's port, or would if a member had the role that they select."""
    cluster, namespace, pods = database.cluster, database.namespace, database.pods()
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice").list(namespace)
    services = cluster.resource("v1", "Service").list(namespace)
    return classify(services, slices, pods, database.login.port or database.engine.port)


def await_write_services(database: PodDatabase, primaries: Callable[[], Collection[str]]) -> dict[str, str]:
    """Waits until the write Services lead only to the primaries. Returns what is then wrong with each, by name."""
    problems: dict[str, str] = {}

    def all_correct() -> bool:
        services = [service for service in services_of(database) if service.role == WRITE]
        current = primaries() if services else ()
        problems.update({service.name: service.problem(current, current) for service in services if current})
        return not any(problems.values())

    with suppress(WaitTimeout):
        eventually(all_correct, what="the Services lead to the primary", timeout=SERVICE_TIMEOUT, interval=1.0)
    return problems


def classify(
    services: Sequence[Object], slices: Sequence[Object], pods: Sequence[Object], port: int
) -> list[DatabaseService]:
    """Returns those of ``services`` that belong to the member ``pods``."""
    by_address = {ip["ip"]: pod["metadata"]["name"] for pod in pods for ip in pod["status"].get("podIPs") or []}
    declared = [p for pod in pods for container in pod["spec"]["containers"] for p in container.get("ports") or []]
    targets = {port, *(p["name"] for p in declared if p["containerPort"] == port and p.get("name"))}
    matching = []
    for service in services:
        name, selector = service["metadata"]["name"], service["spec"].get("selector") or {}
        if not any(p.get("targetPort", p["port"]) in targets for p in service["spec"].get("ports") or []):
            continue
        endpoints = {
            by_address.get(address, address)
            for item in slices
            if labels_of(item).get("kubernetes.io/service-name") == name
            for endpoint in item.get("endpoints") or []
            if (endpoint.get("conditions") or {}).get("ready") is not False
            for address in endpoint["addresses"]
        }
        roles = {key: role for key, value in selector.items() if (role := _role(_VALUES, value))}
        rest = {key: value for key, value in selector.items() if key not in roles}
        is_selected = bool(rest) and any(rest.items() <= labels_of(pod).items() for pod in pods)
        if is_selected or endpoints & set(by_address.values()):
            role = next(iter(roles.values()), "") or _role(_SUFFIXES, name.rpartition("-")[2])
            matching.append(DatabaseService(name, role, bool(roles), selector, tuple(sorted(endpoints))))
    return matching


def _role(patterns: Mapping[str, str], text: str) -> str:
    return next((role for role, pattern in patterns.items() if re.fullmatch(pattern, text, re.IGNORECASE)), "")
