"""The credentials of a Cluster's archive, and the Job that recovers from it. `bootstrap` judges the Cluster itself."""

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
    labels_of,
    name_of,
    value_at,
)
from pytest_k8sha.systems.cloudnativepg import bootstrap
from pytest_k8sha.systems.cloudnativepg.archives import Archive, archive_of, recovered_archive
from pytest_k8sha.systems.cloudnativepg.bootstrap import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

_ROLE = "full-recovery"
_INSTANCE_LABELS = {
    "cnpg.io/podRole": "instance",
    "cnpg.io/instanceRole": "primary",
    "role": "primary",
}
"""The labels that an instance has, and the pod of a Job lacks."""
_POSTGRES_USER = 26


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    for database in objects.list(GROUP, "Cluster"):
        archive = archive_of(objects, database)
        purpose = f"the credentials of the backups of {ObjectRef.of(database)}"
        for name in archive.secrets() if archive else ():
            yield NeededObject(secret_beside(database, name), Use.BACKUP, purpose)


def _recovery_pods(source: RecoveryInput) -> Iterator[RecoveryPod]:
    databases = source.list(GROUP, "Cluster")
    instances = _instances(source) if databases else {}
    for database in databases:
        archive = archive_of(source, database) or recovered_archive(source, database)
        if archive is None:
            continue

        ref = ObjectRef.of(database)
        spec = _pod_spec(database, archive)
        expected = {"metadata": _instance_metadata(database), "spec": spec}
        instance = instances.get((ref.namespace, ref.name), expected)

        # A running instance shows which labels this version of the operator sets and passes on.
        labels = {k: v for k, v in labels_of(instance).items() if k not in _INSTANCE_LABELS}
        labels |= value_at(database, "spec.inheritedMetadata.labels") or {}
        labels |= {"cnpg.io/jobRole": _ROLE, **job_labels(f"{ref.name}-1-{_ROLE}")}

        endpoint, path, _ = archive.address
        yield RecoveryPod(
            ref,
            "the recovery Job",
            {"metadata": {"labels": labels, "annotations": annotations_of(instance)}, "spec": spec},
            "spec.resources, spec.securityContext or spec.inheritedMetadata of the Cluster (the first two restart "
            "its instances)",
            counterpart=instance,
            store=endpoint or path,
            selector=f"cnpg.io/jobRole={_ROLE}",
            needs_api_server=True,
            has_default_image=not _image(database),
        )


def _instances(source: RecoveryInput) -> dict[tuple[str, str], Object]:
    """Returns one pod of each Cluster, by its namespace and name. That is the primary, if there is one."""
    pods = [p for p in source.list("", "Pod") if labels_of(p).get("cnpg.io/podRole") == "instance"]
    pods.sort(
        key=lambda pod: (labels_of(pod).get("cnpg.io/instanceRole") == "primary", name_of(pod))
    )
    return {(p["metadata"]["namespace"], labels_of(p).get("cnpg.io/cluster", "")): p for p in pods}


def _instance_metadata(database: Object) -> Object:
    name = name_of(database)
    inherited = value_at(database, "spec.inheritedMetadata") or {}
    labels = {
        "cnpg.io/cluster": name,
        "cnpg.io/instanceName": f"{name}-1",
        "app.kubernetes.io/name": "postgresql",
        "app.kubernetes.io/instance": name,
        "app.kubernetes.io/component": "database",
        "app.kubernetes.io/managed-by": "cloudnative-pg",
        **_INSTANCE_LABELS,
        **(inherited.get("labels") or {}),
    }
    return {"labels": labels, "annotations": inherited.get("annotations") or {}}


def _image(database: Object) -> str:
    return value_at(database, "status.image") or value_at(database, "spec.imageName") or ""


def _pod_spec(database: Object, archive: Archive) -> Object:
    settings = database["spec"]
    profile = settings.get("seccompProfile") or {"type": "RuntimeDefault"}
    common = {"runAsNonRoot": True, "seccompProfile": profile}
    restricted = {
        **common,
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "privileged": False,
        "readOnlyRootFilesystem": True,
    }
    container = {
        "name": _ROLE,
        "image": _image(database) or "ghcr.io/cloudnative-pg/postgresql:17",
        "resources": settings.get("resources") or {},
        "securityContext": restricted | (settings.get("securityContext") or {}),
    }

    # The images of these are those of the instances, so they add nothing that admission could reject.
    init_containers = [{**container, "name": "bootstrap-controller"}]
    if archive.object_store:
        resources = value_at(archive.object_store, "spec.instanceSidecarConfiguration.resources")
        sidecar = {
            "name": "plugin-barman-cloud",
            "restartPolicy": "Always",
            "resources": resources or {},
        }
        init_containers.append({**container, **sidecar, "securityContext": restricted})

    group = settings.get("postgresGID", _POSTGRES_USER)
    user = settings.get("postgresUID", _POSTGRES_USER)
    context = {**common, "runAsUser": user, "runAsGroup": group, "fsGroup": group}
    spec = {
        "containers": [container],
        "initContainers": init_containers,
        "restartPolicy": "Never",
        "securityContext": context | (settings.get("podSecurityContext") or {}),
        "serviceAccountName": settings.get("serviceAccountName") or name_of(database),
        "priorityClassName": settings.get("priorityClassName"),
        "nodeSelector": value_at(settings, "affinity.nodeSelector"),
        "tolerations": value_at(settings, "affinity.tolerations"),
    }
    return {key: value for key, value in spec.items() if value}


def _recovery_settings(source: RecoveryInput) -> Iterator[Finding]:
    yield from bootstrap.findings(source)

    field = "spec.replica.promotionToken"
    for database in source.list(GROUP, "Cluster"):
        token = value_at(database, field)
        # Until the status has the token, the promotion still needs it.
        if token and token == value_at(database, "status.lastPromotionToken"):
            yield Finding.failed(
                database,
                "it still has the token of its promotion, with which the operator refuses to make it a replica again",
                remedy=f"remove {field}, at the latest in the change that demotes the Cluster",
                code="used-promotion-token",
                field=field,
                suggestion=True,
            )


REBUILD_SUPPORT = RebuildSupport(_declarations, _recovery_pods, _recovery_settings)
