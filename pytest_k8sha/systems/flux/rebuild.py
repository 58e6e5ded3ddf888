"""What Flux would apply in a new cluster, and the keys and servers that it needs for that."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.rebuild.support import (
    AppliedObjects,
    Declaration,
    NeededObject,
    NeededServer,
    RebuildSupport,
    Use,
    secret_beside,
)
from pytest_k8sha.clusters.kube.changes import reconciled_by
from pytest_k8sha.extension import (
    Object,
    ObjectRef,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

_SOURCES = {
    "GitRepository": "Git server",
    "OCIRepository": "registry",
    "HelmRepository": "chart repository",
    "Bucket": "object store",
}


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    kustomizations = objects.list("kustomize.toolkit.fluxcd.io", "Kustomization")
    releases = objects.list("helm.toolkit.fluxcd.io", "HelmRelease")
    local = [obj for obj in (*kustomizations, *releases) if not value_at(obj, "spec.kubeConfig")]
    for obj in local:
        yield from _inventory(obj)
        yield from _inputs(obj)

    readers = _readers(local)
    for kind, role in _SOURCES.items():
        for source in objects.list("source.toolkit.fluxcd.io", kind):
            ref = ObjectRef.of(source)
            deploys = readers.get(str(ref))
            if not deploys:
                continue

            address = value_at(source, "spec.url") or value_at(source, "spec.endpoint") or ""
            yield NeededServer(address, ref, role, deploys)

            # `flux bootstrap` creates the Secret flux-system, with a new deploy key.
            name = value_at(source, "spec.secretRef.name")
            if name and name != "flux-system":
                secret = secret_beside(source, name)
                yield NeededObject(
                    secret, Use.ACCESS, f"the credentials of {ref}", needed_by=deploys
                )


def _name(obj: Object) -> str:
    return f"Flux {ObjectRef.of(obj)}"


def _inventory(obj: Object) -> Iterator[AppliedObjects]:
    """Yields what a Kustomization or HelmRelease has applied, unless that is missing or redacted."""
    entries = value_at(obj, "status.inventory.entries") or ()
    applied = set()
    for entry in entries:
        parts = entry["id"].split("_")
        if len(parts) == 4:  # the name of a role can add parts
            namespace, name, _, kind = parts
            applied.add(str(ObjectRef(kind, name, namespace)))

    if applied:
        yield AppliedObjects(_name(obj), applied)


def _inputs(obj: Object) -> Iterator[NeededObject]:
    ref = ObjectRef.of(obj)
    key = value_at(obj, "spec.decryption.secretRef.name")
    if key:
        purpose = "the SOPS key with which Flux decrypts the Secrets in Git"
        yield NeededObject(secret_beside(obj, key), Use.DECRYPTION, purpose, needed_by=[_name(obj)])

    for path in ("spec.postBuild.substituteFrom", "spec.valuesFrom"):
        for entry in value_at(obj, path) or ():
            if not entry.get("optional"):
                values = ObjectRef(entry["kind"], entry["name"], ref.namespace)
                yield NeededObject(values, Use.CONFIGURATION, f"values of {ref}")

    if ref.kind == "HelmRelease":
        yield NeededObject(ref, Use.CONFIGURATION, "the chart and values of a release", obj=obj)


def _readers(objects: list[Object]) -> dict[str, set[str]]:
    """Returns the Kustomizations and HelmReleases that need each source, also to be applied themselves."""
    by_name = {_name(obj): obj for obj in objects}
    readers: dict[str, set[str]] = {}
    for name in by_name:
        visited = set()
        ancestor = name
        while ancestor in by_name and ancestor not in visited:
            visited.add(ancestor)
            readers.setdefault(_source(by_name[ancestor]), set()).add(name)
            ancestor = reconciled_by(by_name[ancestor])
    return readers


def _source(obj: Object) -> str:
    for path in ("spec.sourceRef", "spec.chartRef", "spec.chart.spec.sourceRef"):
        source = value_at(obj, path)
        if source:
            namespace = source.get("namespace") or obj["metadata"]["namespace"]
            return str(ObjectRef(source.get("kind", ""), source["name"], namespace))
    return ""


REBUILD_SUPPORT = RebuildSupport(_declarations)
