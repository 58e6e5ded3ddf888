"""Checks that the volumes of different tenants are different storage. Read-only."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.requirements import require_neighbour
from pytest_k8sha.checks.tenancy.takeover import storage_overlap, volume_storage
from pytest_k8sha.checks.tenancy.takeover.volume_storage import StorageResolver
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of, workload_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.scheduler.node_filters import NodeFilters
from pytest_k8sha.models.scheduler.volumes import affinity_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.checks.tenancy.takeover.storage_overlap import Storage
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

_REMEDY = (
    "back up the data first, and set persistentVolumeReclaimPolicy: Retain on the PersistentVolumes, because deleting "
    "one can delete the data of both tenants. Then copy each tenant's data to storage of its own, and mount that"
)
_DECLARE = (
    f"look up where the data is, and give both PersistentVolumes the annotation {storage_overlap.LOCATION}, with a "
    "path such as SERVER/SHARE/DIRECTORY"
)
_USE_CLAIMS = "mount the storage through a claim"


@dataclass(frozen=True)
class _Use:
    """A tenant's claim or workload, and the storage that it reaches."""

    tenant: str
    user: ObjectRef
    storage: Storage
    is_read_only: bool = False
    volume: Object | None = None
    """The PersistentVolume; None for a volume of a workload's pods."""
    nodes: frozenset[str] = frozenset()
    """The nodes of those pods."""


@check(
    "TEN-STO-004",
    "No two tenants have volumes on the same storage",
    severity="critical",
    impact="observe",
    why="Kubernetes never compares what two volumes point to. Tenants whose volumes are one directory or disk read and "
    "overwrite each other's data, whatever RBAC and Pod Security allow.",
    remedy="Back up the data, and give each tenant storage of its own.",
    controls=controls.STORAGE_ACCESS,
    causes=[
        Cause("shared-storage", "exposed", "{object} {shares|share} storage with another tenant")
    ],
    reads=["persistentvolumes"],
    on_copy="configuration",
    tags=["shared-storage"],
)
def judge_shared_storage(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """The check resolves the volume of each claim, and each volume of a running pod, to its storage.
    It fails if that of one tenant is, or includes, that of another, whichever drivers mount them:

    - A `hostPath` or `local` path, if one node can mount both volumes. `/var/lib/kubelet/pods`
      belongs to each tenant with a pod on the node.
    - A directory of an NFS, SMB or CephFS server, or of EFS, Filestore or Azure Files.
    - An iSCSI LUN, an RBD image, a cloud disk, or a CSI volume handle.

    It is inconclusive if two volumes cannot be shown to differ: they name the same bucket, or the
    same Azure file share with an account in a Secret; one names its server by address or by a short
    name, and the other by its full name; they name the same path under different Ceph cluster IDs;
    an unknown driver names the other's share; or no provisioner created them, and they have the same
    unknown driver and more settings than a plain handle, or CSI attributes that a copy lacks. Then
    give both PersistentVolumes the annotation `k8sha.dev/storage-location`, with a path such as
    `filer/share/directory`, and the check compares those. Two volumes with `readOnly: true` pass.
    TEN-POD-006 reports pods that mount paths of their node, so two of those are not compared.
    The API does not show links and aliases inside the storage, such as a directory that a server
    exports over both NFS and SMB. `/var/run` is taken to be `/run`.
    """
    require_neighbour(tenants)

    owners = {namespace: tenant.name for tenant in tenants for namespace in tenant.namespaces}
    resolver = StorageResolver(cluster.snapshot.current("v1", "Service"))
    listed = cluster.snapshot.current("v1", "Pod")
    pods = [pod for pod in listed if namespace_of(pod) in owners and not is_terminated(pod)]
    claims = list(_claims(cluster, resolver, owners))
    uses = [
        *claims,
        *_inline_volumes(pods, resolver, owners),
        *_pod_directories(pods, claims, owners),
    ]

    affected = set()
    findings: dict[tuple[ObjectRef, str], Finding] = {}
    for inner, outer, is_certain in _shared(cluster, uses):
        affected.update([inner.user.namespace, outer.user.namespace])
        key = (outer.user, inner.user.namespace)
        if key not in findings or (is_certain and not findings[key].is_failed):
            findings[key] = _finding(inner, outer, is_certain=is_certain)
    judge.add(findings.values())

    counts = Counter(user.namespace for user in {use.user for use in uses})
    for namespace in sorted(owners.keys() - affected):
        seen = f"none of its {counts[namespace]} claims and workloads with storage shares it with another tenant"
        judge.passed(ObjectRef.for_namespace(namespace), seen)


def _claims(
    cluster: Cluster, resolver: StorageResolver, owners: Mapping[str, str]
) -> Iterator[_Use]:
    listed = cluster.snapshot.current("v1", "PersistentVolumeClaim")
    claims = {(namespace_of(c), name_of(c)): c for c in listed if namespace_of(c) in owners}
    if not claims:
        return

    # The claimRef decides. A claim can name a volume that belongs to another claim, and then never gets it.
    by_volume = {value_at(claim, "spec.volumeName"): claim for claim in claims.values()}
    volumes = {}
    for volume in cluster.snapshot.current("v1", "PersistentVolume"):
        reference = volume["spec"].get("claimRef") or {}
        key = (reference.get("namespace", ""), reference.get("name", ""))
        claim = claims.get(key) if reference else by_volume.get(name_of(volume))
        if claim and reference.get("uid") in {None, claim["metadata"].get("uid")}:
            volumes[namespace_of(claim), name_of(claim), name_of(volume)] = volume

    for (namespace, name, _), volume in sorted(volumes.items()):
        claim = claims[namespace, name]
        tenant = owners[namespace_of(claim)]
        for storage in resolver.of_volume(volume):
            yield _Use(tenant, ObjectRef.of(claim), storage, _is_read_only(volume["spec"]), volume)


def _inline_volumes(
    pods: Sequence[Object], resolver: StorageResolver, owners: Mapping[str, str]
) -> Iterator[_Use]:
    nodes: defaultdict[_Use, set[str]] = defaultdict(set)
    for pod in pods:
        for volume in pod["spec"].get("volumes") or ():
            for storage in resolver.of_source(volume):
                use = _Use(owners[namespace_of(pod)], _user(pod), storage, _is_read_only(volume))
                nodes[use].add(pod["spec"].get("nodeName", ""))

    for use in sorted(nodes, key=lambda use: str(use.user)):
        yield replace(use, nodes=frozenset(nodes[use]))


def _pod_directories(
    pods: Sequence[Object], claims: Sequence[_Use], owners: Mapping[str, str]
) -> Iterator[_Use]:
    """Yields where the kubelet keeps the Secrets and volumes of each namespace, if a claim includes that."""
    storage = storage_overlap.POD_DIRECTORIES
    paths = {use.storage.path for use in claims if use.storage.system == storage.system}
    if not any(storage.path[: len(path)] == path for path in paths):
        return

    for namespace, own in sorted(grouped((namespace_of(pod), pod) for pod in pods).items()):
        nodes = frozenset(pod["spec"].get("nodeName", "") for pod in own)
        yield _Use(owners[namespace], min(map(_user, own), key=str), storage, nodes=nodes)


def _user(pod: Object) -> ObjectRef:
    kind, name = workload_of(pod)
    api_version = owner_of(pod).get("apiVersion", "v1")
    return ObjectRef(kind, name, namespace_of(pod), api_version)


def _is_read_only(spec: Object) -> bool:
    _, source = volume_storage.source_of(spec)
    return bool(source.get("readOnly"))


def _shared(cluster: Cluster, uses: Sequence[_Use]) -> Iterator[tuple[_Use, _Use, bool]]:
    """Yields each use, one of another tenant whose storage includes it, and whether that is certain."""
    filters = NodeFilters(cluster.snapshot.current("v1", "Node"), [])

    @cache
    def nodes_of(index: int) -> frozenset[str]:
        use = uses[index]
        if use.volume is None:
            return use.nodes
        return filters.selected(affinity_of(use.volume, zone_labels=False))

    for first, second in storage_overlap.overlapping([use.storage for use in uses]):
        inner = uses[first]
        outer = uses[second]
        if inner.tenant == outer.tenant or (inner.is_read_only and outer.is_read_only):
            continue

        if inner.storage.system == storage_overlap.NODE:
            has_claim = inner.volume or outer.volume
            if not has_claim or nodes_of(first).isdisjoint(nodes_of(second)):
                continue

        is_same_server = storage_overlap.is_same_server(inner.storage, outer.storage)
        if is_same_server is False:
            continue
        if is_same_server and inner.storage.is_certain and outer.storage.is_certain:
            yield inner, outer, True
            continue

        # The annotations decide only what the volumes leave open.
        overlap = storage_overlap.declared_overlap(inner.volume, outer.volume)
        if overlap is not False:
            yield inner, outer, bool(overlap)


def _finding(inner: _Use, outer: _Use, *, is_certain: bool) -> Finding:
    code = f"shared-storage:{inner.user.namespace}"
    related = [inner.user, ObjectRef.for_namespace(inner.user.namespace)]
    if not is_certain:
        seen = f"it uses {outer.storage.text}, which may be the same as that of {inner.user}"
        remedy = _DECLARE if inner.volume and outer.volume else f"{_USE_CLAIMS}, and {_DECLARE}"
        seen += f"; remedy: {remedy}"
        return Finding.inconclusive(outer.user, seen, code=code, related=related)

    seen = f"it and {inner.user} both use {outer.storage.text}"
    if inner.storage.path != outer.storage.path:
        seen = f"it uses {outer.storage.text}, which includes {inner.storage.text} of {inner.user}"

    title = f"{{object}} {{shares|share}} {inner.storage.text} with {inner.user}"
    finding = Finding.failed(
        outer.user, seen, code=code, related=related, remedy=_REMEDY, title=title
    )
    return replace(finding, namespace=outer.user.namespace)
