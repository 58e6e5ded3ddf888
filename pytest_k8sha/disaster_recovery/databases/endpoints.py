"""Finds the addresses through which applications write to a database: its Services, and the pools in front of it."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.settings import config_map_names
from pytest_k8sha.clusters.kube.objects import labels_of, name_of
from pytest_k8sha.disaster_recovery.databases.engine import Endpoint
from pytest_k8sha.disaster_recovery.databases.services import READ, WRITE, role_of_name, services_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.disaster_recovery.databases.pod_database import PodDatabase

_END = r"|(?![\w.-])"


def endpoints_of(database: PodDatabase) -> list[Endpoint]:
    """Returns those that the plan names. Otherwise returns the Services for writes, those of the pools and proxies in
    the database's namespace, and its Sentinels."""
    if not database.engine.proxies:
        return []

    services = services_of(database)
    namespace = database.namespace
    names = {service.name for service in services}
    if database.named_endpoints is not None:
        addresses = (address.partition(":") for address in database.named_endpoints)
        return [
            Endpoint.of_service(n, namespace, int(port), is_proxy=n not in names)
            for n, _, port in addresses
        ]

    for_writes = [
        service for service in services if service.role == WRITE and not service.has_other_shards
    ]
    if not for_writes and any(status.component for status in database.statuses()[0].values()):
        for_writes = [
            service for service in services if not service.role and len(service.endpoints) > 1
        ][:1]

    direct = [
        Endpoint.of_service(service.name, namespace, service.port, is_proxy=False)
        for service in for_writes
    ]
    if database.shard:
        return direct

    return [*direct, *_proxies(database, names), *database.sentinel_endpoints()]


def _as_host(name: str, database: PodDatabase) -> str:
    """Returns a pattern for the name as a host of this namespace. A name such as ``postgres`` is in the configuration
    of any pool, so it counts only with a domain or a port."""
    suffixes = rf"\.{re.escape(database.namespace)}(\.svc|(?![\w.-]))|:\d"
    is_generic = re.fullmatch(f"{database.engine.keywords}|{database.engine.images}", name)
    return rf"(?<![\w-]){re.escape(name)}({suffixes}{'' if is_generic else _END})"


def _proxies(database: PodDatabase, services: set[str]) -> Iterator[Endpoint]:
    """The client sends the database's password, so a proxy counts only if its configuration names the database or one
    of its ``services``, and only on a port for the database's protocol."""
    engine = database.engine
    namespace = database.namespace
    members = database.members()
    mentioned = re.compile(
        "|".join(_as_host(name, database) for name in (database.name, *services))
    )
    pods = [
        pod
        for pod in database.cluster.resource("v1", "Pod").list(namespace)
        if name_of(pod) not in members
        and any(
            re.search(engine.proxies, f"{c['name']} {c.get('image')}")
            for c in pod["spec"]["containers"]
        )
    ]
    config_maps = (
        {name_of(c): c for c in database.cluster.resource("v1", "ConfigMap").list(namespace)}
        if pods
        else {}
    )
    pods = [pod for pod in pods if mentioned.search(_configuration(pod, config_maps))]
    for service in database.cluster.resource("v1", "Service").list(namespace) if pods else []:
        selector = service["spec"].get("selector")
        name = name_of(service)
        if (
            not selector
            or role_of_name(name) == READ
            or not any(selector.items() <= labels_of(p).items() for p in pods)
        ):
            continue

        for port in service["spec"].get("ports") or []:
            is_for_database = {port["port"], port.get("targetPort")} & {
                engine.port,
                *engine.proxy_ports,
            }
            if is_for_database and role_of_name(port.get("name", "")) != READ:
                yield Endpoint.of_service(name, namespace, port["port"], is_proxy=True)


def _configuration(pod: Object, config_maps: Mapping[str, Object]) -> str:
    """Returns the labels, commands and variables of a pod, and the ConfigMaps that it refers to, as text."""
    containers = [
        [c.get(key) for key in ("command", "args", "env")] for c in pod["spec"]["containers"]
    ]
    data = (config_maps.get(name, {}).get("data") or {} for name in config_map_names(pod["spec"]))
    return "\n".join(
        [
            json.dumps([list(labels_of(pod).values()), containers]),
            *(v for d in data for v in d.values()),
        ]
    )
