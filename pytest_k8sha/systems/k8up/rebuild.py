"""The Secrets with which K8up opens its repositories, and the pod that restores from one."""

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
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.extension import (
    Object,
    ObjectRef,
    labels_of,
    name_of,
    owner_of,
    value_at,
)
from pytest_k8sha.systems.k8up import GROUP
from pytest_k8sha.systems.k8up.backends import Backend

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

_GLOBAL_KEYS = {"BACKUP_GLOBALREPOPASSWORD", "BACKUP_GLOBALSECRETACCESSKEY"}


def _setting(obj: Object, job: str, name: str) -> Object:
    """Returns a setting for one type of job. Its section of a Schedule replaces the common value."""
    return value_at(obj, f"spec.{job}.{name}") or value_at(obj, f"spec.{name}") or {}


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    schedules = objects.list(GROUP, "Schedule")
    for schedule in schedules:
        ref = ObjectRef.of(schedule)
        purpose = f"the password or credentials of the backups of K8up {ref}"
        for name in Backend(schedule).secrets():
            yield NeededObject(secret_beside(schedule, name), Use.BACKUP, purpose)

    if schedules:
        for deployment in objects.list("apps", "Deployment"):
            yield from _global_keys(deployment)


def _global_keys(deployment: Object) -> Iterator[NeededObject]:
    for container in pod_spec_of(deployment).get("containers") or ():
        for variable in container.get("env") or ():
            name = value_at(variable, "valueFrom.secretKeyRef.name")
            if name and variable["name"] in _GLOBAL_KEYS:
                purpose = "the default password or credentials of K8up's backups"
                yield NeededObject(secret_beside(deployment, name), Use.BACKUP, purpose)


def _recovery_pods(source: RecoveryInput) -> Iterator[RecoveryPod]:
    schedules = [obj for obj in source.list(GROUP, "Schedule") if value_at(obj, "spec.backup")]
    for schedule in schedules:
        # A Restore that is yet to be written is assumed to get the settings of the backups.
        job = "restore" if value_at(schedule, "spec.restore") else "backup"
        yield _pod(source, schedule, job, schedule)

    by_namespace = {schedule["metadata"]["namespace"]: schedule for schedule in schedules}
    for restore in source.list(GROUP, "Restore"):
        if not owner_of(restore) and not value_at(restore, "status.finished"):
            yield _pod(
                source, restore, "restore", by_namespace.get(restore["metadata"]["namespace"])
            )


def _pod(source: RecoveryInput, obj: Object, job: str, schedule: Object | None) -> RecoveryPod:
    backend = _setting(obj, job, "backend")
    address = value_at(backend, "s3.endpoint") or value_at(backend, "rest.url") or ""
    lacks_config = _setting(obj, job, "podConfigRef") and not _pod_config(source, obj, job)
    return RecoveryPod(
        ObjectRef.of(obj),
        "K8up's restore Job",
        _template(source, obj, job),
        "a PodConfig, and name that in spec.podConfigRef",
        counterpart=_template(source, schedule, "backup") if schedule else None,
        store=None if "local" in backend else address,
        selector="k8upjob=true",
        has_default_image=True,
        doubt="its PodConfig was not found" if lacks_config else "",
    )


def _pod_config(source: RecoveryInput, obj: Object, job: str) -> Object:
    name = _setting(obj, job, "podConfigRef").get("name")
    if not name:
        return {}
    return source.find(GROUP, "PodConfig", name, obj["metadata"]["namespace"]) or {}


def _template(source: RecoveryInput, obj: Object, job: str) -> Object:
    config = _pod_config(source, obj, job)
    configured = pod_spec_of(config)
    context = _setting(obj, job, "podSecurityContext") | (configured.get("securityContext") or {})

    # The containers of a PodConfig replace the default one, with its resources.
    resources = _setting(obj, job, "resources") or _setting(
        obj, job, "resourceRequirementsTemplate"
    )
    first, *others = configured.get("containers") or [{"resources": resources}]
    container = {**first, "name": "restore", "image": "ghcr.io/k8up-io/k8up:v2"}

    spec = {**configured, "securityContext": context, "containers": [container, *others]}
    labels = {**labels_of(config), **job_labels(f"restore-{name_of(obj)}"), "k8upjob": "true"}
    return {"metadata": {"labels": labels}, "spec": spec}


REBUILD_SUPPORT = RebuildSupport(_declarations, _recovery_pods)
