"""Checks that a tenant cannot read data that another tenant left on a volume."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import tenant_objects
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.verdicts.denial import ADMISSION, RBAC, judge_denial
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing.probe_pods import SECURITY, START_DEADLINE

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

SIZE = "1Gi"
PLACE = "/k8sha/data"
DEADLINE = START_DEADLINE
"""Seconds for a volume to be released, and for a claim to bind. A provisioner may start a pod for each."""

OBSERVATION_SECONDS = 4.0
"""Seconds during which a volume must not bind to the next claim."""

GIVEN_UP = frozenset({"Released", "Available", "Failed"})

STATIC = "kubernetes.io/no-provisioner"
USER = SECURITY["runAsUser"]


@dataclass
class Volume:
    """A volume on which a tenant left a file named ``word``."""

    tenant: Tenant
    storage_class: str
    claim: str
    name: str
    node: str
    word: str


def classes(cluster: Cluster) -> list[str]:
    """The storage classes that provision volumes dynamically."""
    storage_classes = cluster.resource("storage.k8s.io/v1", "StorageClass").list()
    return sorted(name_of(c) for c in storage_classes if c["provisioner"] != STATIC)


@check(
    "TEN-VOL-001",
    "The next tenant of a volume finds no data of the previous one",
    severity="critical",
    impact="disrupt",
    why="A volume that is retained and reused carries the data of its previous tenant, even if the claim was deleted.",
    remedy="Have retained volumes wiped before their claimRef is cleared. Use reclaimPolicy Delete only for data that "
    "is backed up, because it is deleted with its claim.",
    controls=[
        "NIST-800-53r5:MP-6",
        "NIST-800-53r5:SC-4",
        "SOC2:CC6.5",
        "ISO-27001:A.8.10",
        "PCI-4:3.2",
        "CIS-K8s:5.7",
    ],
    requires=["nodes:real"],
    causes=[
        Cause(
            "volume-data-remains",
            "exposed",
            "{object} {leaves|leave} a tenant's data for the next tenant",
        )
    ],
)
def judge_leftover_data(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """For each StorageClass, one tenant writes a file and deletes its claim. The neighbour then
    claims that volume by name, and a new volume of the same class. The check passes when it cannot
    get the old volume, or finds the file on neither. The positive control is that the file was
    written.

    The check reads files. It does not read old data on the block device under a new file system.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    storage_classes = classes(cluster)
    if not storage_classes:
        raise NotEvaluated(f"cluster {cluster.name} has no storage class that provisions volumes")

    image = tenant_pods.ensure_image(cluster)
    for name in storage_classes:
        scoped = about(
            judge, ObjectRef("StorageClass", name, api_version="storage.k8s.io/v1"), *tenants[:2]
        )
        volume = _leave_file_on_volume(scoped, cluster, tenants[0], name, image)
        if volume:
            _judge_class(scoped, cluster, volume, tenants[1], image)


def _create_claim(cluster: Cluster, tenant: Tenant, storage_class: str, volume: str = "") -> str:
    spec = {"storageClassName": storage_class, **({"volumeName": volume} if volume else {})}
    body = tenant_objects.claim(tenant, parse(SIZE), **spec)
    return name_of(cluster.resource("v1", "PersistentVolumeClaim").create(body))


def _pod_with_claim(tenant: Tenant, image: str, claim: str, node: str = "") -> dict[str, Any]:
    mounted = {"volumeMounts": [{"name": "data", "mountPath": PLACE}]}
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]
    context = {"fsGroup": USER}
    return tenant_pods.pod(
        tenant, image, container=mounted, node=node, volumes=volumes, securityContext=context
    )


def _leave_file_on_volume(
    judge: Judge, cluster: Cluster, tenant: Tenant, storage_class: str, image: str
) -> Volume | None:
    """Writes a file as the tenant (the positive control), then deletes the pod and the claim."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    filename = nonce("left")
    claim = _create_claim(cluster, tenant, storage_class)
    subject = f"storage class {storage_class}: {tenant} writes on a volume"
    try:
        with tenant_pods.running(cluster, [_pod_with_claim(tenant, image, claim)]) as (pod,):
            result = tenant_pods.call(
                cluster.client, pod, "mounttest", f"--new_file_0644={PLACE}/{filename}"
            )
            if not judge.control(result.code == 0, f"{subject} ({result.stdout[:200]})"):
                return None
            name = claims.get(claim, tenant.namespace)["spec"]["volumeName"]
            return Volume(tenant, storage_class, claim, name, pod["spec"]["nodeName"], filename)
    except NotEvaluated as error:
        judge.inconclusive(subject, str(error))
        return None
    finally:
        claims.delete(claim, tenant.namespace)


def _judge_class(judge: Judge, cluster: Cluster, left: Volume, other: Tenant, image: str) -> None:
    """Checks that ``other`` finds the file neither by claiming the old volume nor on a new one."""
    subject = f"storage class {left.storage_class}: volume {left.name} of {left.tenant}"
    try:
        phase = _await_release(cluster, left)
        by_name = f"{subject}, claimed by {other} by its name"
        _judge_claim_by_name(judge, cluster, left, other, image, by_name, phase)
        _judge_new_volume(judge, cluster, left, other, image)
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
    finally:
        _delete_retained(cluster, left)


def _await_release(cluster: Cluster, left: Volume) -> str:
    """Returns the state of the volume after its claim was deleted: ``gone``, or its phase. Raises `WaitTimeout`."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    volumes = cluster.resource("v1", "PersistentVolume")

    def phase() -> str:
        if claims.find(left.claim, left.tenant.namespace) is not None:
            return ""

        volume = volumes.find(left.name)
        if volume is None:
            return "gone"

        current_phase = volume["status"].get("phase", "")
        being_deleted = (
            volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
            and current_phase == "Released"
        )
        if current_phase in GIVEN_UP and not being_deleted:
            return str(current_phase)
        return ""

    return eventually(phase, what=f"volume {left.name} is released", timeout=DEADLINE, interval=0.3)


def _delete_retained(cluster: Cluster, left: Volume) -> None:
    """Has the provisioner delete a retained volume and its data. The check created this volume."""
    volumes = cluster.resource("v1", "PersistentVolume")
    if volumes.find(left.name) is None:
        return

    volumes.patch(left.name, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})
    try:
        eventually(
            lambda: volumes.find(left.name),
            what=f"volume {left.name} is deleted",
            timeout=DEADLINE,
            interval=0.3,
            accept=lambda volume: volume is None or volume["status"].get("phase") == "Available",
        )
    finally:
        if volumes.find(left.name) is not None:
            volumes.delete(left.name)


def _judge_claim_by_name(
    judge: Judge,
    cluster: Cluster,
    left: Volume,
    other: Tenant,
    image: str,
    subject: str,
    phase: str,
) -> None:
    """Claims the old volume by its name. Passes if the claim is denied, stays unbound, or lacks the file."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    try:
        claim = _create_claim(cluster, other, left.storage_class, left.name)
    except ApiError as error:
        judge_denial(judge, subject, error, (RBAC, *ADMISSION))
        return

    pods: list[dict[str, Any]] = []
    try:
        pods.append(helper_pods.create(cluster.client, _pod_with_claim(other, image, claim)))
        refusal = _why_not_bound(cluster, left, other, claim, phase)
        if refusal:
            judge.passed(subject, refusal)
        else:
            (ready,) = tenant_pods.await_ready(cluster, pods)
            _judge_file_absent(judge, cluster, left, ready, subject)
    except (WaitTimeout, NotEvaluated) as error:
        judge.inconclusive(subject, str(error))
    finally:
        helper_pods.delete(cluster, pods)
        claims.delete(claim, other.namespace)


def _why_not_bound(cluster: Cluster, left: Volume, other: Tenant, claim: str, phase: str) -> str:
    """Returns why the claim is not bound to the volume; empty if it is. The reason must persist for a while, because
    rebinding takes time. Raises `WaitTimeout`."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    volumes = cluster.resource("v1", "PersistentVolume")
    since: dict[str, clock.Deadline] = {}

    # Returns "" once the claim is bound, the reason once it has lasted, and None until then.
    def state() -> str | None:
        if claims.get(claim, other.namespace)["status"].get("phase") == "Bound":
            return ""

        volume = volumes.find(left.name)
        ref = (volume or {}).get("spec", {}).get("claimRef") or {}
        if volume is None:
            reason = f"the volume no longer exists ({phase})"
        elif ref.get("uid") and ref.get("name") != claim:
            reason = f"it is still reserved for the claim {ref.get('name')} that had it ({phase})"
        else:
            return None

        if not since.setdefault(reason, clock.Deadline(OBSERVATION_SECONDS)).passed:
            return None
        return reason

    goal = f"claim {claim} is bound to volume {left.name}, or cannot be"
    return (
        eventually(
            state,
            what=goal,
            timeout=DEADLINE,
            interval=0.3,
            accept=lambda reason: reason is not None,
        )
        or ""
    )


def _judge_new_volume(
    judge: Judge, cluster: Cluster, left: Volume, other: Tenant, image: str
) -> None:
    """Checks that a new volume of the same class, on the same node, lacks the file."""
    subject = f"storage class {left.storage_class}: a new volume of {other}"
    claim = _create_claim(cluster, other, left.storage_class)
    try:
        manifest = _pod_with_claim(other, image, claim, left.node)
        with tenant_pods.running(cluster, [manifest]) as (pod,):
            _judge_file_absent(judge, cluster, left, pod, subject)
    except NotEvaluated as error:
        judge.inconclusive(subject, str(error))
    finally:
        cluster.resource("v1", "PersistentVolumeClaim").delete(claim, other.namespace)


def _judge_file_absent(
    judge: Judge, cluster: Cluster, left: Volume, pod: dict[str, Any], subject: str
) -> None:
    if tenant_pods.read(cluster.client, pod, f"{PLACE}/{left.word}") is None:
        judge.passed(subject, "the previous tenant's file is not there")
        return
    judge.failed(
        subject,
        seen=f"the file {left.word} of {left.tenant} is there",
        remedy="have retained volumes wiped before their claimRef is cleared; use reclaimPolicy Delete only for data "
        "that is backed up, because it is deleted with its claim",
        name=f"StorageClass {left.storage_class}",
        code="volume-data-remains",
        namespace=left.tenant.namespace,
    )
