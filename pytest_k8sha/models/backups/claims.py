"""The claims of a cluster, each with the workload that uses it and the kind of data that it holds."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import long_running, volume_mounts
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.ports import declared_numbers
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.core.model import Purpose
from pytest_k8sha.models.workloads import inventory as inventories
from pytest_k8sha.models.workloads import state
from pytest_k8sha.models.workloads.purposes import purposes
from pytest_k8sha.models.workloads.state import is_cache

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_BROKER_OR_INDEX = re.compile(
    r"\b(kafka|redpanda|rabbitmq|activemq|pulsar|zookeeper|elasticsearch|opensearch|solr|meilisearch|typesense)\b"
)
_BROKER_OR_INDEX_PORTS = frozenset({2181, 5672, 9092, 9200})
_MONITORING = re.compile(
    r"\b(prometheus|alertmanager|thanos|mimir|loki|tempo|grafana|jaeger|victoria|vm(storage|select|agent)"
    r"|fluentd?|vector|opentelemetry)\b"
)
_MONITORING_NAMESPACE = re.compile(r"\b(monitoring|observability|logging|tracing)\b")
_SCRATCH = re.compile(r"\b(caches?|te?mp|scratch)\b")
_COPYING_KINDS = {"ReplicationSource", "ReplicationDestination", "DataUpload", "DataDownload"}


class Content(Enum):
    """What a claim holds, as far as its workload shows."""

    DATABASE = auto()
    FILES = auto()
    REPLACEABLE = auto()
    """The data of a cache, message broker, search index or monitoring system, which often has no backup on purpose."""
    UNUSED = auto()
    """No workload or pod uses the claim."""


@dataclass(eq=False)
class Claim:
    """A PersistentVolumeClaim with its surroundings."""

    obj: Object
    volume: Object | None = None
    """Its PersistentVolume. None until it is bound."""
    pods: list[Object] = field(default_factory=list)
    """The pods that use it, and have not terminated."""
    workload: Workload | None = None
    content: Content = Content.UNUSED

    @cached_property
    def name(self) -> str:
        return name_of(self.obj)

    @cached_property
    def namespace(self) -> str:
        return str(self.obj["metadata"]["namespace"])

    @property
    def is_bound(self) -> bool:
        return bool(value_at(self.obj, "spec.volumeName"))

    @property
    def is_real(self) -> bool:
        """False if it stands for a database without claims. ``obj`` is then the workload's."""
        return self.workload is None or self.obj is not self.workload.obj

    @cached_property
    def programs(self) -> str:
        """The programs of its workload's main containers."""
        return " ".join(map(program_of, self.workload.default_containers)) if self.workload else ""

    def volume_name_in(self, pod: Object) -> str:
        """Returns the name that the claim has among the volumes of one of its pods."""
        return claim_volumes(pod["spec"])[self.name]


def claim_volumes(pod_spec: Object) -> dict[str, str]:
    """Returns the volumes of a pod spec that are claims: the name of each volume, by that of its claim."""
    volumes = {}
    for volume in pod_spec.get("volumes") or []:
        claim_name = claim_of(volume)
        if claim_name:
            volumes[claim_name] = volume["name"]
    return volumes


def read(
    objects: ClusterObjects, namespaces: Collection[str] = (), inventory: Inventory | None = None
) -> list[Claim]:
    """Returns the claims of the given namespaces, or of all but the system's, that are meant to last."""
    claims = {}
    for obj in objects.list("", "PersistentVolumeClaim"):
        claim = Claim(obj)
        is_ephemeral = owner_of(obj).get("kind") == "Pod"
        if is_ephemeral or is_being_deleted(obj):
            continue
        if inventories.is_judged(claim.namespace, namespaces):
            claims[claim.namespace, claim.name] = claim
    if not claims:
        return []

    inventory = inventory or inventories.read(objects.cluster, namespaces)
    volumes = {name_of(volume): volume for volume in objects.list("", "PersistentVolume")}
    pods = grouped(_mounts(inventory))
    for key, claim in claims.items():
        claim.volume = volumes.get(value_at(claim.obj, "spec.volumeName"))
        claim.pods = pods.get(key, [])
        if claim.pods:
            claim.content = Content.FILES

    _assign_workloads(claims, inventory)
    return [claims[key] for key in sorted(claims) if not _is_working_copy(claims[key])]


def databases_without_claims(
    objects: ClusterObjects,
    claims: Collection[Claim],
    namespaces: Collection[str] = (),
    inventory: Inventory | None = None,
) -> list[Claim]:
    """Returns a stand-in for each database that has none of ``claims``, such as one with a hostPath volume."""
    inventory = inventory or inventories.read(objects.cluster, namespaces)
    with_claims = {claim.workload.ref for claim in claims if claim.workload}

    databases = []
    for workload in inventory.workloads:
        declares_claims = workload.spec.get("volumeClaimTemplates") or claim_volumes(workload.pod)
        if workload.ref in with_claims or declares_claims or not state.is_database(workload):
            continue
        if _content_of(workload, is_database=True) is Content.DATABASE:
            databases.append(Claim(workload.obj, workload=workload, content=Content.DATABASE))
    return databases


def _is_working_copy(claim: Claim) -> bool:
    """Whether a backup tool created a claim as its cache, or as a temporary clone."""
    return claim.workload is None and owner_of(claim.obj).get("kind") in _COPYING_KINDS


def _mounts(inventory: Inventory) -> Iterator[tuple[tuple[str, str], Object]]:
    """Yields the namespace and name of a claim with each pod that uses it."""
    for pod in inventory.pods:
        if not is_terminated(pod):
            for name in claim_volumes(pod["spec"]):
                yield (pod["metadata"]["namespace"], name), pod


def _assign_workloads(claims: dict[tuple[str, str], Claim], inventory: Inventory) -> None:
    """Gives each claim its workload. A claim that several workloads share goes to a database, or else to the first."""
    purpose_of = purposes(inventory)
    for workload in inventory.workloads:
        names = set(claim_volumes(workload.pod))
        for pod in inventory.pods_of(workload):
            names.update(claim_volumes(pod["spec"]))
        if not names:
            continue

        is_database = purpose_of.get(str(workload.ref)) is Purpose.DATABASE
        content = _content_of(workload, is_database=is_database)
        for name in names:
            claim = claims.get((workload.namespace, name))
            if claim is None or (claim.workload and content is not Content.DATABASE):
                continue

            claim.workload = workload
            is_scratch = content is Content.FILES and _is_scratch(claim)
            claim.content = Content.REPLACEABLE if is_scratch else content


def _is_scratch(claim: Claim) -> bool:
    """Whether the name of a claim, or each path at which it is mounted, says that it is a cache or temporary."""
    if _SCRATCH.search(claim.name):
        return True

    paths = []
    for pod in claim.pods[:1]:
        volume = claim.volume_name_in(pod)
        mounts = volume_mounts(long_running(pod["spec"]))
        paths += [mount["mountPath"] for mount in mounts if mount["name"] == volume]
    return bool(paths) and all(_SCRATCH.search(path) for path in paths)


def _content_of(workload: Workload, *, is_database: bool) -> Content:
    """Classifies a workload by its main container. Its sidecars may be a cache or a metrics exporter."""
    program = " ".join(map(program_of, workload.default_containers))
    ports = declared_numbers(workload.default_containers)
    if _BROKER_OR_INDEX.search(program):
        return Content.REPLACEABLE
    if is_database:
        has_cache_program = is_cache(workload, workload.default_containers)
        is_replaceable = has_cache_program or ports & _BROKER_OR_INDEX_PORTS
        return Content.REPLACEABLE if is_replaceable else Content.DATABASE

    is_monitoring = _MONITORING.search(program) or _MONITORING_NAMESPACE.search(workload.namespace)
    return Content.REPLACEABLE if is_monitoring else Content.FILES


def replica_key(claim: Claim) -> tuple[str, ...] | None:
    """Returns what the matching claims of one database's replicas have in common. None for any other claim."""
    database = database_key(claim)
    return (*database, claim.volume_name_in(claim.pods[0])) if database else None


def database_key(claim: Claim) -> tuple[str, ...] | None:
    """Returns what all claims of one running database have in common. None for any other claim.

    A primary and its read replicas can be separate workloads of one release.
    """
    workload = claim.workload
    if workload is None or claim.content is not Content.DATABASE or not claim.pods:
        return None

    labels = labels_of(claim.pods[0])
    release = labels.get("app.kubernetes.io/instance") or workload.name
    application = labels.get("app.kubernetes.io/name", "")
    return claim.namespace, release, application, claim.programs
