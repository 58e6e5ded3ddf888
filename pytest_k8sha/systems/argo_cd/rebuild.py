"""What Argo CD would apply in a new cluster, and the settings and servers that it needs for that."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.rebuild.configuration import Configuration
from pytest_k8sha.checks.restore.rebuild.support import (
    AppliedObjects,
    Declaration,
    NeededObject,
    NeededServer,
    RebuildSupport,
    Use,
)
from pytest_k8sha.clusters.kube.listing.summaries import metadata_only
from pytest_k8sha.extension import (
    Object,
    ObjectRef,
    labels_of,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

_SETTINGS = ("argocd-cm", "argocd-cmd-params-cm", "argocd-rbac-cm", "argocd-tls-certs-cm")
"""The ConfigMaps that users fill. The pods start without them, so no workload requires them."""
_SECRET_TYPE = "argocd.argoproj.io/secret-type"  # noqa: S105 - the name of a label


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    applications = objects.compressed("argoproj.io", "Application")
    for application in applications:
        ref = ObjectRef.of(application)
        # Each field of an entry is optional.
        entries = value_at(application, "status.resources") or []
        resources = [entry for entry in entries if entry.get("kind") and entry.get("name")]
        if _is_local(application):
            yield from _applied(application, resources)

        # Every rebuild starts by applying one Application by hand.
        is_root = any(entry["kind"] in {"Application", "ApplicationSet"} for entry in resources)
        if len(applications) > 1 and not is_root:
            purpose = "the source and parameters of an application"
            # Its metadata tells what would recreate it.
            yield NeededObject(ref, Use.CONFIGURATION, purpose, obj=metadata_only(application))

    if applications:
        yield from _settings(objects.shared(Configuration))


def _is_local(application: Object) -> bool:
    destination = value_at(application, "spec.destination") or {}
    is_own_server = destination.get("server", "").startswith("https://kubernetes.default.svc")
    return is_own_server or destination.get("name") == "in-cluster"


def _applied(application: Object, resources: list[Object]) -> Iterator[Declaration]:
    ref = ObjectRef.of(application)
    names = [f"Argo CD Application {name}" for name in (ref.name, f"{ref.namespace}_{ref.name}")]
    for source in value_at(application, "spec.sources") or [value_at(application, "spec.source")]:
        role = "chart repository" if value_at(source, "chart") else "Git server"
        yield NeededServer(value_at(source, "repoURL") or "", ref, role, names)

    applied = []
    removed = []
    for entry in resources:
        name = str(ObjectRef(entry["kind"], entry["name"], entry.get("namespace", "")))
        if entry.get("requiresPruning"):
            removed.append(name)
        else:
            applied.append(name)

    if resources:
        yield AppliedObjects(names[0], applied, removed)


def _settings(configuration: Configuration) -> Iterator[NeededObject]:
    for ref, obj in (configuration.of_kind("ConfigMap") or {}).items():
        if ref.name in _SETTINGS and obj["data"]:
            yield NeededObject(ref, Use.CONFIGURATION, "settings of Argo CD")

    for ref, obj in (configuration.of_kind("Secret") or {}).items():
        if _SECRET_TYPE in labels_of(obj):
            yield NeededObject(ref, Use.ACCESS, "Argo CD's access to a repository or a cluster")


REBUILD_SUPPORT = RebuildSupport(_declarations)
