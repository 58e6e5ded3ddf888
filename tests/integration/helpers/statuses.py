"""Objects whose status somebody else writes: the test plays that part."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.core.wait import eventually

REBUILD_KINDS = [
    ("kustomize.toolkit.fluxcd.io", "Kustomization"),
    ("postgresql.cnpg.io", "Cluster"),
    ("source.toolkit.fluxcd.io", "GitRepository"),
    ("velero.io", "BackupStorageLocation"),
    ("volsync.backube", "ReplicationDestination"),
    ("volsync.backube", "ReplicationSource"),
]
"""The custom resources of the mutants in ``fixtures/mutants/rebuild``."""


def times() -> dict[str, str]:
    """The values of ``${now}``, ``${yesterday}`` and ``${old}`` in a set-up."""
    hours_ago = {"now": 0, "yesterday": 23, "old": 72}
    return {
        name: f"{clock.wall() - timedelta(hours=hours):%Y-%m-%dT%H:%M:%SZ}"
        for name, hours in hours_ago.items()
    }


@contextmanager
def kept(
    cluster: Cluster, mutant: Mutant, base: Path, values: Mapping[str, str] | None = None
) -> Iterator[None]:
    """The objects of ``base`` with the mutant's changes and with their status, for the time of the block."""
    filled = times() | dict(values or {})
    objects = [
        manifests.fill(one, filled) for one in mutant.changed(manifests.load([base], filled))
    ]
    for one in objects:
        status = one.pop("status", None)
        cluster.apply([one])
        if status:
            meta = one["metadata"]
            resource = cluster.resource(one["apiVersion"], one["kind"])
            subresource = "status" if "status" in resource.kind.subresources else ""
            resource.patch(
                meta["name"], {"status": status}, meta.get("namespace", ""), subresource=subresource
            )
    try:
        yield
    finally:
        for one in objects:
            if one["kind"] != "Namespace":
                meta = one["metadata"]
                cluster.resource(one["apiVersion"], one["kind"]).delete(
                    meta["name"], meta.get("namespace", "")
                )
            elif annotations := one["metadata"].get("annotations"):
                # They may assign it to a project that is gone.
                patch = {"metadata": {"annotations": dict.fromkeys(annotations)}}
                cluster.resource("v1", "Namespace").patch(one["metadata"]["name"], patch)


@contextmanager
def defined(cluster: Cluster, definitions: Path) -> Iterator[None]:
    """Kinds that the cluster has for the time of the block."""
    made = cluster.apply(manifests.load([definitions]))
    cluster.await_kinds(made)
    try:
        yield
    finally:
        for one in made:
            cluster.resource(one["apiVersion"], one["kind"]).delete(one["metadata"]["name"])

        # The next test may define the same kinds, and would lose them with a deletion that is still in progress.
        def are_deleted() -> bool:
            return not any(
                cluster.resource(one["apiVersion"], one["kind"]).find(one["metadata"]["name"])
                for one in made
            )

        eventually(are_deleted, what="the definitions are deleted", timeout=120)


def schemaless_crd(group: str, kind: str) -> dict:
    """A CRD that accepts any field. As in Velero, the status is not a subresource."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    plural = plural_of(kind).lower()
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }
