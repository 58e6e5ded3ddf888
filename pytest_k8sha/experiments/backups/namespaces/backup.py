"""Chooses the method for the backup of a namespace, and creates the backup."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.backups.namespaces.built_in_copy import BuiltInCopy
from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
from pytest_k8sha.experiments.backups.namespaces.method import NamespaceBackupTool
from pytest_k8sha.models.backups.tools import BACKUP_TOOLS

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def back_up(
    cluster: ConnectedCluster, namespace: str, method: str, cleanup: ExitStack, deadline: Deadline
) -> SavedNamespace:
    """Implements `Cluster.backup`. ``cleanup`` deletes the backup, also an unfinished one."""
    # The test may have installed a backup tool, or the definitions of its custom resources.
    cluster.client.discovery.forget()
    chosen = choose_method(cluster, method)
    chosen.permit(cluster, "backup", is_own=cluster.guard.owns(namespace))

    saved = chosen(NamespaceContent.read(cluster, namespace))
    saved.save(cluster, cleanup, deadline)
    return saved


def choose_method(cluster: ConnectedCluster, name: str) -> type[SavedNamespace]:
    """Returns the named method, or else that of the cluster's backup tool, or else the built-in copy."""
    methods = [tool.method for tool in BACKUP_TOOLS if isinstance(tool, NamespaceBackupTool)]
    methods.append(BuiltInCopy)
    if not name:
        return next(method for method in methods if method.is_installed(cluster))

    by_name = {method.method: method for method in methods}
    if name not in by_name:
        raise UsageError("unknown backup method", value=name, allowed=by_name)
    return by_name[name]
