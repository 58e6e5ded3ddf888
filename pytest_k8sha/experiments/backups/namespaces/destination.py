"""Prepares the namespace that receives a restore, and refuses one that still has objects of the backup."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import volume_cleanup
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import await_no_problem, eventually
from pytest_k8sha.experiments.backups.manifests.restore import is_restorable
from pytest_k8sha.experiments.backups.namespaces.content import list_objects
from pytest_k8sha.experiments.backups.namespaces.objects import apply_all

if TYPE_CHECKING:
    from collections.abc import Mapping
    from contextlib import ExitStack

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def prepare(
    saved: SavedNamespace,
    cluster: ConnectedCluster,
    namespace: str,
    cleanup: ExitStack,
    deadline: Deadline,
) -> None:
    """Provides the namespace, with the labels and annotations of the original, such as its Pod Security level."""
    namespaces = cluster.resource("v1", "Namespace")
    existing = eventually(
        lambda: namespaces.find(namespace),
        what=f"the deletion of namespace {namespace} has finished",
        timeout=deadline.left,
        accept=lambda current: current is None or not is_being_deleted(current),
        describe=lambda _: cluster.deletion_blockers(namespace),
    )
    manifest = normalize.normal(saved.content.namespace_object)
    manifest["metadata"]["name"] = namespace

    # If this replaces a user's namespace, it is the only copy of their data, so no cleanup may delete it.
    belongs_to_user = not saved.content.is_own and saved.is_original(cluster, namespace)
    if existing:
        if not belongs_to_user and not cluster.guard.owns(namespace):
            raise UsageError(
                f"namespace {namespace} on cluster {cluster.name} was not created by this run",
                remedy="restore into a new namespace, such as namespace=cluster.create_namespace()",
            )

        await_no_problem(
            lambda: listed(remnants(saved.content, namespace, list_objects(cluster, namespace))),
            goal="the deleted objects of the backup are gone",
            timeout=deadline.left,
        )
        namespaces.patch(namespace, manifest)
    elif belongs_to_user:
        apply_all(cluster, {Key.of(manifest): manifest})
    else:
        namespaces.create(manifest)
        cleanup.callback(cluster.delete_namespace, namespace, wait=False)

    cluster.await_namespace(namespace)
    if not belongs_to_user:
        # A class with the policy Retain would keep a copy of the data.
        cleanup.callback(volume_cleanup.release_all, cluster.client, namespace)


def remnants(content: NamespaceContent, namespace: str, live: Mapping[Key, Object]) -> list[Key]:
    """Returns the objects of the backup that are about to disappear from ``live``. Raises `UsageError` if one stays."""
    staying = []
    leaving = []
    for original in sorted(content.objects):
        key = replace(original, namespace=namespace)
        if key not in live:
            continue

        if original in content.restorable and is_restorable(live[key]):
            staying.append(f"{key.kind} {key.name}")
        elif is_being_deleted(live[key]) or content.objects[original] in content.pods:
            # The garbage collector may not have reached the pod yet, which would answer with the old data.
            leaving.append(key)

    if staying:
        raise UsageError(
            f"namespace {namespace} still has {listed(staying)}, so a restore there would prove nothing",
            remedy="delete them first, or restore into another cluster or namespace, without applying them there",
        )
    return leaving
