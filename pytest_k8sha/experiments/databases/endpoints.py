"""Finds the addresses through which applications write to a database: its Services, and the pools in front of it."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.settings import config_map_names
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.ports import target_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.experiments.databases.engine import Endpoint
from pytest_k8sha.experiments.databases.services import (
    READ,
    WRITE,
    DatabaseService,
    role_of_name,
    services_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.pod_database import PodDatabase

_END = r"|(?![\w.-])"
"""One more alternative for the end of a host name: no further character of a name follows."""


def endpoints_of(database: PodDatabase) -> list[Endpoint]:
    """Returns the endpoints for writes that the plan names.

    Otherwise returns the Services for writes, those of the pools and proxies in the database's namespace, and its
    Sentinels.
    """
    if not database.engine.proxies:
        return []

    services = services_of(database)
    namespace = database.namespace
    names = {service.name for service in services}

    endpoints = []
    if database.named_endpoints is not None:
        for address in database.named_endpoints:
            name, _, port = address.partition(":")
            is_proxy = name not in names
            endpoints.append(Endpoint.of_service(name, namespace, int(port), is_proxy=is_proxy))
        return endpoints

    for service in _services_for_writes(database, services):
        endpoints.append(Endpoint.of_service(service.name, namespace, service.port, is_proxy=False))
    if not database.shard:
        endpoints += _proxies(database, names)
        endpoints += database.sentinel_endpoints()
    return endpoints


def _services_for_writes(
    database: PodDatabase, services: list[DatabaseService]
) -> list[DatabaseService]:
    for_writes = [s for s in services if s.role == WRITE and not s.has_other_shards]
    if for_writes:
        return for_writes

    # With several primaries, any Service that leads to several members accepts writes.
    statuses, _ = database.statuses()
    if not any(status.component for status in statuses.values()):
        return []
    balanced = [s for s in services if not s.role and len(s.endpoints) > 1]
    return balanced[:1]


def _as_host(name: str, database: PodDatabase) -> str:
    """Returns a pattern for the name as a host of this namespace. A name such as ``postgres`` is in the configuration
    of any pool, so it counts only with a domain or a port."""
    suffixes = rf"\.{re.escape(database.namespace)}(\.svc|(?![\w.-]))|:\d"
    is_generic = re.fullmatch(f"{database.engine.keywords}|{database.engine.images}", name)
    return rf"(?<![\w-]){re.escape(name)}({suffixes}{'' if is_generic else _END})"


def _proxies(database: PodDatabase, services: set[str]) -> Iterator[Endpoint]:
    """Yields the endpoints of the proxies in front of the database, only on ports for the database's protocol."""
    pods = _proxy_pods(database, services)
    if not pods:
        return

    database_ports = {database.engine.port, *database.engine.proxy_ports}
    for service in database.cluster.resource("v1", "Service").list(database.namespace):
        name = name_of(service)
        selector = service["spec"].get("selector")
        if not selector or role_of_name(name) == READ:
            continue
        if not any(covers(selector, labels_of(pod)) for pod in pods):
            continue

        for port in service["spec"].get("ports") or []:
            is_for_database = {port["port"], target_of(port)} & database_ports
            if is_for_database and role_of_name(port.get("name", "")) != READ:
                yield Endpoint.of_service(name, database.namespace, port["port"], is_proxy=True)


def _proxy_pods(database: PodDatabase, services: set[str]) -> list[Object]:
    """Returns the pods of the database's proxies.

    The client sends the database's password, so a proxy counts only if its configuration names the database or one of
    its ``services``.
    """
    members = database.members()
    pods = database.cluster.resource("v1", "Pod").list(database.namespace)
    others = [pod for pod in pods if name_of(pod) not in members]
    proxies = [pod for pod in others if _runs(pod, database.engine.proxies)]
    if not proxies:
        return []

    listed = database.cluster.resource("v1", "ConfigMap").list(database.namespace)
    config_maps = {name_of(config_map): config_map for config_map in listed}
    hosts = re.compile("|".join(_as_host(name, database) for name in (database.name, *services)))
    return [pod for pod in proxies if hosts.search(_configuration(pod, config_maps))]


def _runs(pod: Object, pattern: str) -> bool:
    containers = pod["spec"]["containers"]
    return any(re.search(pattern, f"{c['name']} {c.get('image')}") for c in containers)


def _configuration(pod: Object, config_maps: Mapping[str, Object]) -> str:
    """Returns the labels, commands and variables of a pod, and the ConfigMaps that it refers to, as text."""
    containers = []
    for container in pod["spec"]["containers"]:
        containers.append([container.get(key) for key in ("command", "args", "env")])

    texts = [json.dumps([list(labels_of(pod).values()), containers])]
    for name in config_map_names(pod["spec"]):
        data = config_maps.get(name, {}).get("data") or {}
        texts += data.values()
    return "\n".join(texts)
