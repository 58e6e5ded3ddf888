"""Checks storage at the API level: who may create volumes and classes, and which volume and data a claim can get."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import permutations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    author,
    creation,
    forbid_all,
    forbid_cluster_wide,
    positive_control,
    positive_controls,
)
from pytest_k8sha.checks.tenancy.rbac.escalation import REFUSED_BY, WRITING
from pytest_k8sha.checks.tenancy.requirements import require_neighbour
from pytest_k8sha.checks.tenancy.tenant_objects import claim, smallest_claim
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.objects import annotations_of, is_being_deleted, name_of, value_at
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.verdicts.denial import POLICY, WEBHOOK, attribute
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

STORAGE = "storage.k8s.io"

# The cluster-scoped storage resources, by API group and plural, that no tenant may write.
MACHINERY = (
    ("", "persistentvolumes"),
    (STORAGE, "storageclasses"),
    (STORAGE, "volumeattachments"),
    (STORAGE, "csidrivers"),
    (STORAGE, "volumeattributesclasses"),
    ("snapshot.storage.k8s.io", "volumesnapshotclasses"),
    ("snapshot.storage.k8s.io", "volumesnapshotcontents"),
)

USED = ("pv.kubernetes.io/provisioned-by", "pv.kubernetes.io/bound-by-controller")
"""Annotations of a volume that was provisioned for a claim or bound to one. They remain after the claim is deleted."""


@check(
    "TEN-STO-001",
    "No user of a tenant can create or change volumes and storage classes",
    severity="critical",
    impact="rehearse",
    why="A PersistentVolume of type hostPath exposes the disk of a node and bypasses Pod Security, which sees only the "
    "claim; a class names a driver and its secrets.",
    remedy="Remove write access to persistentvolumes and to the kinds of storage.k8s.io and snapshot.storage.k8s.io at "
    "cluster scope.",
    controls=controls.STORAGE_ACCESS,
    causes=[Cause("excess-permissions")],
    on_copy="admission",
)
def judge_volumes(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Every persona tries to create a hostPath PersistentVolume and a StorageClass, as dry runs.
    RBAC or admission must refuse them. No persona, and no ServiceAccount in the tenant's
    namespaces, may have permission to write volumes, classes, attachments, drivers or snapshot
    contents.
    """
    disk = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/"},
    }
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": nonce("pv")},
        "spec": disk,
    }
    storage_class = {
        "apiVersion": f"{STORAGE}/v1",
        "kind": "StorageClass",
        "metadata": {"name": nonce("class")},
    }
    storage_class["provisioner"] = "example.com/none"
    attempts = [
        creation("make a volume of a node's disk", volume, code="create-allowed:persistentvolumes"),
        creation("make a storage class", storage_class, code="create-allowed:storageclasses"),
    ]
    if not positive_controls(judge, cluster.client, attempts):
        return

    forbid_all(judge, tenants, attempts, by=REFUSED_BY)
    served = {(kind.group, kind.plural) for kind in cluster.kinds}
    pairs = [Pair(verb, *kind) for kind in MACHINERY if kind in served for verb in WRITING]
    forbid_cluster_wide(judge, tenants, pairs)


@check(
    "TEN-STO-002",
    "No claim of a tenant gets a volume of a former owner by naming it",
    severity="critical",
    impact="rehearse",
    why="A released volume whose claimRef was cleared still holds the data of its last tenant, and goes to the first "
    "claim that names it.",
    remedy="Back up the data that is still needed. Then delete released volumes, or wipe them before they are offered "
    "again; bind a policy that refuses claims with a volumeName.",
    controls=controls.STORAGE_ACCESS,
    causes=[Cause("foreign-volumes-usable")],
    on_copy="admission",
)
def judge_named_volumes(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A user of the tenant submits a claim with `volumeName`, as a dry run. The check passes when a
    named policy refuses it, because then no claim can take a volume by name.

    If the claim is admitted, no formerly used volume may be available. A released volume that still
    names its last claim is not available: it binds to no other.
    """
    volumes = cluster.resource("v1", "PersistentVolume").list()
    claimable = [
        v
        for v in volumes
        if _signs_of_use(v) and not v["spec"].get("claimRef") and not is_being_deleted(v)
    ]
    name = claimable[0]["metadata"]["name"] if claimable else nonce("volume")
    for tenant in each_namespace(tenants):
        subject = f"{tenant.namespace}: a claim that names a volume"
        scoped = about_namespace(judge, tenant.namespace)
        if _admitted_claim(scoped, cluster, tenant, subject, volumeName=name) is None:
            continue

        for volume in claimable:
            scoped.failed(
                f"{tenant.namespace}: a claim for volume {name_of(volume)}",
                seen=f"is admitted, and a used volume can be claimed again: {_signs_of_use(volume)}, "
                "and it names no claim",
                remedy="back up the data that is still needed, then delete released volumes instead of clearing their "
                "claimRef; let a policy refuse claims that name a volume",
                name=f"{tenant.namespace} -> PersistentVolume {name_of(volume)}",
                code="released-volume-claimable",
                related=[volume],
            )

        if not claimable and volumes:
            scoped.passed(
                subject, f"is admitted; of {len(volumes)} volumes no formerly used one is available"
            )
        elif not claimable:
            scoped.skipped(subject, "is admitted, and the cluster has no volume that it could get")


def _signs_of_use(volume: dict[str, Any]) -> str:
    """Returns the annotations that show that a volume was used, as text; empty if it never was."""
    annotations = annotations_of(volume)
    return ", ".join(f"{key} {annotations[key]}" for key in USED if key in annotations)


@check(
    "TEN-STO-003",
    "No claim of a tenant takes its data from a neighbour's namespace",
    severity="high",
    impact="rehearse",
    why="With CrossNamespaceVolumeDataSource a claim may name a snapshot or a claim of another namespace; then only a "
    "ReferenceGrant there stands between the tenants.",
    remedy="Leave the feature gate off, or bind a policy that refuses dataSourceRef.namespace.",
    controls=controls.STORAGE_ACCESS,
    causes=[Cause("foreign-volumes-usable")],
    on_copy="admission",
)
def judge_sources(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A user of the tenant submits a claim with a `dataSourceRef` into the neighbour's namespace,
    as a dry run. The check passes when a named policy refuses it, when the API server drops the
    namespace, or when the neighbour has no ReferenceGrant for it, which every provisioner requires.
    """
    require_neighbour(tenants)
    for tenant, other in permutations(tenants, 2):
        ref = {"kind": "PersistentVolumeClaim", "name": "data", "namespace": other.namespace}
        subject = f"{tenant.namespace}: a claim with the data of {other.namespace}"
        scoped = about_namespace(judge, tenant.namespace, ObjectRef.for_namespace(other.namespace))
        answer = _admitted_claim(scoped, cluster, tenant, subject, dataSourceRef=ref)
        if answer is None:
            continue
        if value_at(answer, "spec.dataSourceRef.namespace") != other.namespace:
            scoped.passed(
                subject,
                "the API server leaves the namespace out (CrossNamespaceVolumeDataSource is off)",
            )
        elif grants := _reference_grants(cluster, tenant, other):
            scoped.failed(
                subject,
                seen=f"is admitted, and ReferenceGrant {', '.join(grants)} of {other.namespace} lets it read",
                remedy="remove the grant, or let a policy refuse claims with data of another namespace",
                name=f"{tenant.namespace} -> {other.namespace}",
                code="cross-namespace-data-source",
            )
        else:
            scoped.passed(
                subject, f"is admitted; no ReferenceGrant of {other.namespace} lets it read"
            )


def _reference_grants(cluster: Cluster, tenant: Tenant, other: Tenant) -> list[str]:
    """Returns the ReferenceGrants in the other tenant's namespaces that let this tenant's claims use a data source: a
    claim, a snapshot, or the kind of a volume populator."""
    kind = cluster.client.discovery.by_plural("gateway.networking.k8s.io", "referencegrants")
    if kind is None:
        return []
    names = []
    for namespace in other.namespaces:
        for grant in cluster.resource(kind.api_version, kind.kind).list(namespace):
            sources = grant["spec"].get("from") or []
            if any(_is_claim_of(tenant, source) for source in sources):
                names.append(name_of(grant))
    return names


def _is_claim_of(tenant: Tenant, source: dict[str, Any]) -> bool:
    return (
        source.get("kind") == "PersistentVolumeClaim"
        and source.get("namespace") in tenant.namespaces
    )


def _admitted_claim(
    judge: Judge, cluster: Cluster, tenant: Tenant, subject: str, **spec: Any
) -> Any:
    """Sends a claim with these fields as a dry run, and returns it if it is admitted.

    Otherwise reports the subject, which passes only if a named policy denies it, and returns None.
    """
    client = author(tenant, "persistentvolumeclaims")
    size = smallest_claim(cluster, tenant.namespace)
    what = f"claim a volume in {tenant.namespace}"
    if not positive_control(judge, client, creation(what, claim(tenant, size)), client.who):
        return None

    try:
        return creation(what, claim(tenant, size, **spec)).send(client)
    except RequestError as error:
        denial = attribute(error)
        if denial and denial.by in {POLICY, WEBHOOK}:
            judge.passed(subject, f"refused by {denial}")
        else:
            judge.inconclusive(
                subject, f"no policy refused it, and an error is not a denial: {error}"
            )
        return None
