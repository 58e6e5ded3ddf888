"""Lets operators finalize the objects of a test or a fixture, before the fixtures that run them end."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import finalizers
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.plugin.session import Session


def finalize(session: Session, cluster: ConnectedCluster, read: Callable[[], list[Object]]) -> None:
    """Deletes those of the objects that have an operator's finalizer, and waits for it. Never fails the test."""
    if session.dead(cluster.name):
        return

    try:
        deleted = finalizers.delete_finalized(cluster.client, read())
        cluster.deleted_in_teardown = {
            *cluster.deleted_in_teardown,
            *((obj["kind"], namespace_of(obj), name_of(obj)) for obj in deleted),
        }
        finalizers.await_finalized(cluster.client, deleted)
    except K8shaError as error:
        # It is no leftover yet, since a fixture may still remove the finalizer.
        session.progress.say(f"{cluster.name}: continuing the teardown after an error: {error}")
