"""The Secrets with which VolSync opens its repositories, and the mover that restores from one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.rebuild.support import (
    Declaration,
    NeededObject,
    RebuildSupport,
    RecoveryInput,
    RecoveryPod,
    Use,
    job_labels,
    secret_beside,
)
from pytest_k8sha.extension import (
    Finding,
    Object,
    ObjectRef,
    annotations_of,
    name_of,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

GROUP = "volsync.backube"
_SECRET_FIELDS = {"restic": "repository", "kopia": "repository", "rclone": "rcloneConfig"}
"""The movers that use a store, each with the field that names its Secret."""
_PRIVILEGED = "volsync.backube/privileged-movers"
_ASSIGNED_USERS = "openshift.io/sa.scc.uid-range"
_CREATED_BY = "app.kubernetes.io/created-by"


def _movers(objects: list[Object]) -> Iterator[tuple[Object, str, ObjectRef]]:
    """Yields each source or destination that uses a store, with its mover and its Secret."""
    for obj in objects:
        for mover, field in _SECRET_FIELDS.items():
            name = value_at(obj, f"spec.{mover}.{field}")
            if name:
                yield obj, mover, secret_beside(obj, name)


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    for obj, _, secret in _movers(objects.list(GROUP, "ReplicationSource")):
        purpose = f"the address and password of the backups of {ObjectRef.of(obj)}"
        yield NeededObject(secret, Use.BACKUP, purpose)


def _recovery_pods(source: RecoveryInput) -> Iterator[RecoveryPod]:
    backups = list(_movers(source.list(GROUP, "ReplicationSource")))
    restores = list(_movers(source.list(GROUP, "ReplicationDestination")))
    by_secret = {(mover, secret): obj for obj, mover, secret in backups}

    # A destination that is yet to be written is assumed to get the settings of its source.
    prepared = {secret for _, _, secret in restores}
    restores += [(obj, mover, secret) for obj, mover, secret in backups if secret not in prepared]

    for obj, mover, secret in restores:
        backup = by_secret.get((mover, secret))
        # With a volume of its own, a mover may use no network.
        has_volumes = bool(obj["spec"][mover].get("moverVolumes"))
        yield RecoveryPod(
            ObjectRef.of(obj),
            "VolSync's restore mover",
            _template(source, obj, mover, "dst"),
            f"moverSecurityContext, moverResources or moverPodLabels of spec.{mover}",
            counterpart=_template(source, backup, mover, "src") if backup else None,
            store=None if has_volumes else "",
            selector=f"{_CREATED_BY}=volsync",
            has_default_image=True,
        )


def _template(source: RecoveryInput, obj: Object, mover: str, direction: str) -> Object:
    settings = obj["spec"][mover]
    context: Object = {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "privileged": False,
        "readOnlyRootFilesystem": True,
    }
    if _is_privileged(_namespace_of(source, obj)):
        context["capabilities"]["add"] = ["DAC_OVERRIDE", "CHOWN", "FOWNER"]
        context["runAsUser"] = 0

    account = f"volsync-{direction}-{name_of(obj)}"
    job = f"volsync-rclone-{direction}-{name_of(obj)}" if mover == "rclone" else account
    labels = {_CREATED_BY: "volsync", **job_labels(job), **(settings.get("moverPodLabels") or {})}
    container = {
        "name": mover,
        "image": "quay.io/backube/volsync:release",
        "securityContext": context,
        "resources": settings.get("moverResources") or {},
    }
    spec = {
        "containers": [container],
        "securityContext": settings.get("moverSecurityContext") or {},
        "serviceAccountName": settings.get("moverServiceAccount") or account,
    }
    return {"metadata": {"labels": labels}, "spec": spec}


def _namespace_of(source: RecoveryInput, obj: Object) -> Object:
    return source.find("", "Namespace", obj["metadata"]["namespace"]) or {}


def _is_privileged(namespace: Object) -> bool:
    return annotations_of(namespace).get(_PRIVILEGED, "").lower() == "true"


def _other_users(source: RecoveryInput) -> Iterator[Finding]:
    """Yields each destination that runs as another user than its source, and may not change the owner of a file."""
    backups = _movers(source.list(GROUP, "ReplicationSource"))
    by_secret = {(mover, secret): obj for obj, mover, secret in backups}

    for obj, mover, secret in _movers(source.list(GROUP, "ReplicationDestination")):
        backup = by_secret.get((mover, secret), {})
        field = f"spec.{mover}.moverSecurityContext"
        expected = value_at(backup, f"{field}.runAsUser")
        user = value_at(obj, f"{field}.runAsUser")
        namespace = _namespace_of(source, obj)
        if not expected or user == expected or _is_privileged(namespace):
            continue

        # Only restic as root is known to fail. A Namespace that the manifests lack may allow privileged movers.
        is_root = not user and _ASSIGNED_USERS not in annotations_of(namespace)
        is_certain = mover == "restic" and is_root and bool(namespace)
        yield Finding.failed(
            obj,
            f"its mover does not run as user {expected} like that of {ObjectRef.of(backup)}, "
            "and is not permitted to give the restored files to that user",
            remedy=f"copy {field} from {ObjectRef.of(backup)}",
            code="other-user",
            field=field,
            suggestion=not is_certain,
        )


REBUILD_SUPPORT = RebuildSupport(_declarations, _recovery_pods, _other_users)
