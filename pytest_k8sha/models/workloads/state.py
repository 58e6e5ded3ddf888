"""Whether the pods of a workload keep data of their own, which another replica would lack or corrupt."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.ports import declared_numbers
from pytest_k8sha.core.kubernetes.storage import claim_template_names

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.workload import Workload

DATA_PORTS = frozenset(
    {
        1433,
        1521,
        1883,
        2181,
        2379,
        3306,
        4222,
        5432,
        5672,
        5984,
        6379,
        7687,
        8086,
        8123,
        9042,
        9092,
        9200,
        11211,
        27017,
    }
)
"""The usual ports of databases, caches and message brokers."""

OBSERVED = re.compile("metrics|prometheus|monitoring|health|probe|reloader")
"""Matches the names of metrics and health ports. Requests to them may fail while a pod is replaced."""

_DATABASE = re.compile(
    r"\b(postgres(ql)?|postgis|pgvector|spilo|timescaledb|mysql|mariadb|percona|mssql|mongo(db)?|redis|valkey|keydb"
    r"|dragonfly|memcached|rabbitmq|kafka|redpanda|nats|activemq|mosquitto|etcd|zookeeper|elasticsearch|opensearch|solr"
    r"|cassandra|scylla|clickhouse|cockroach|couchdb|influxdb|neo4j|qdrant|minio)\b"
)
_CACHE = re.compile(r"\b(redis|valkey|keydb|dragonfly|memcached|nats|mosquitto)\b")
_CACHE_PORTS = {1883, 4222, 6379, 11211}
# Images that run next to a database or in front of it, such as pgbouncer or redis-exporter.
_PROXY = re.compile("proxy|bouncer|pgpool|pgcat|router|maxscale|mongos|envoy|nginx|traefik")
_TOOL = re.compile(r"\b(exporter|operator|ui|dashboards?|console|client|backup)\b")
_DATA_PATH = re.compile(r"^/var/lib/|^/bitnami/|\b(data|db|database|storage|uploads?|sessions?)\b")
_SCRATCH_PATH = re.compile(
    r"\b(te?mp|caches?|scratch|run|logs?|etc|conf(ig)?|certs?|shm|plugins|sockets?)\b"
)


def is_monitoring_port(port: Mapping[str, Any]) -> bool:
    """Whether the name of a Service port or container port says that it is for metrics or probes."""
    return bool(OBSERVED.search(f"{port.get('name')} {port.get('targetPort')}"))


def is_metrics_port(port: Mapping[str, Any]) -> bool:
    """Whether a port is certainly for metrics. `is_monitoring_port` also takes names such as ``healthcare-api``."""
    return "metrics" in str(port.get("name") or port.get("targetPort")).split("-")


def is_database(workload: Workload) -> bool:
    """Whether the workload is a database, cache or message broker. A proxy in front of one is not, and neither is an
    application with a cache as its sidecar."""
    persistent = any(_claims(workload))
    containers = [*workload.containers, *workload.sidecars]
    for container in containers if persistent else workload.default_containers:
        program = program_of(container)
        if _PROXY.search(program) or _TOOL.search(program):
            continue

        ports = [
            port.get("containerPort")
            for port in container.get("ports") or []
            if not OBSERVED.search(str(port.get("name")))
        ]
        if not _DATABASE.search(program):
            is_server = bool(ports) and ports[0] in DATA_PORTS
        elif ports:
            is_server = bool(data_volumes(workload)) or not DATA_PORTS.isdisjoint(ports)
        else:  # the image of a server also runs its clients
            is_server = persistent or not container.get("command")

        if is_server:
            return True
    return False


def is_cache(workload: Workload, containers: Sequence[Object] = ()) -> bool:
    """Whether a database is one that often keeps its data only in memory, judged by all or the given containers."""
    containers = containers or [*workload.containers, *workload.sidecars]
    ports = declared_numbers(containers)
    return bool(ports & _CACHE_PORTS) or any(_CACHE.search(program_of(c)) for c in containers)


def data_volumes(workload: Workload) -> list[str]:
    """Describes the volumes to which the pods may write data. Temporary files, caches and configuration are no data."""
    descriptions = [*_claims(workload), *_local_data_volumes(workload)]
    return list(dict.fromkeys(descriptions))


def keeps_data_on_host(workload: Workload) -> bool:
    """Whether the pods write to a hostPath volume whose path or name suggests data."""
    return any(_local_data_volumes(workload, ["hostPath"]))


def _local_data_volumes(
    workload: Workload, sources: Sequence[str] = ("emptyDir", "hostPath", "ephemeral")
) -> Iterator[str]:
    """Describes the volumes that end with the pod or stay on its node, and whose path or name suggests data."""
    volumes = {volume.get("name"): volume for volume in workload.pod.get("volumes") or []}
    for container in workload.default_containers:
        if _PROXY.search(program_of(container)):
            continue

        for mount in container.get("volumeMounts") or []:
            volume = volumes.get(mount.get("name"), {})
            for source in sources:
                if source in volume and _may_hold_data(mount):
                    yield f"{source} {mount['name']}"


def _may_hold_data(mount: Object) -> bool:
    if mount.get("readOnly"):
        return False

    words = f"{mount.get('mountPath')} {mount['name']}"
    return bool(_DATA_PATH.search(words)) and not _SCRATCH_PATH.search(words)


def may_keep_data(workload: Workload) -> bool:
    """Whether the workload is a database, or has a volume for data."""
    return is_database(workload) or bool(data_volumes(workload))


def _claims(workload: Workload) -> Iterator[str]:
    """Describes the claims and claim templates to which the pods can write."""
    for name in claim_template_names(workload.spec):
        yield f"claim template {name}"

    for volume in workload.pod.get("volumes") or []:
        claim = volume.get("persistentVolumeClaim")
        if claim and not claim.get("readOnly"):
            yield f"claim {claim.get('claimName')}"
