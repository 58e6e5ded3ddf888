"""The handlers for faults that API requests alone cannot undo, for `pytest_k8sha.clusters.cleanup.recover`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo_names
from pytest_k8sha.clusters.cleanup.undo import UNDO_HANDLERS, OutOfClusterUndo
from pytest_k8sha.clusters.cleanup.undo_names import (
    ACTION,
    BOOK,
    COMMAND,
    HOME,
    IMAGES,
    MARK,
    PATCH,
    TABLES,
)
from pytest_k8sha.core.errors import EnvironmentFailure, RequestError, UsageError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cleanup.undo import Way, Ways
    from pytest_k8sha.clusters.cluster import ConnectedCluster

# Each handler imports what it needs when it is called: few journals have one.

_TIMEOUT = 60.0


def _remove_marker(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.writes.marker_files import remove_marker

    remove_marker(cluster, undo)


def _remove_init_container(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.faults.unpullable_image import remove_init_container

    remove_init_container(cluster, undo)


def _drop_tables(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.databases.pod_database import drop_journalled_tables

    drop_journalled_tables(cluster, undo)


def _restart_container(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.faults.stopped_containers import restart

    restart(cluster, undo)


def _remove_out_of_service_taint(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.faults.out_of_service import remove_taint

    remove_taint(cluster, undo)


def _run_command(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    """Runs a command in the pods with these labels, one after the other, until it succeeds in one. Without a pod there
    is nothing left to undo."""
    from pytest_k8sha.clusters.kube.streaming.execute import execute

    namespace = undo["namespace"]
    problems = []
    for pod in cluster.resource("v1", "Pod").list(namespace, labels=undo["labels"]):
        name = pod["metadata"]["name"]
        try:
            result = execute(
                cluster.client,
                name,
                namespace,
                undo["command"],
                container=undo.get("container", ""),
            )
        except RequestError as error:
            problems.append(str(error))
            continue

        if result.code == 0:
            return
        problems.append(f"pod {name}: {result.stderr.strip()[-200:]}")

    if problems:
        problem = f"the undo command failed in every pod of {namespace} with {undo['labels']}: {'; '.join(problems)}"
        raise EnvironmentFailure(problem)


def _run_action(undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.failover.mechanisms.commands import perform

    perform(undo["action"], timeout=_TIMEOUT, folder=Path(undo["folder"]))


def _fail_back(undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.failover.scenarios.environment import home

    home(Path(undo["plan"]))


def _fail_back_in_cluster(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    """Fails back when the failover mechanism is an object in this cluster."""
    from pytest_k8sha.experiments.failover.scenarios.environment import home

    home(Path(undo["plan"]), {cluster.name: cluster})


def _delete_ledger(undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.failover.scenarios.service_writes import forget

    forget(undo["url"], _TIMEOUT)


def _delete_guest_object(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.models.tenants.guests.session import delete_object

    delete_object(cluster, undo)


def _stop_restored_pods(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> None:
    from pytest_k8sha.experiments.backups.isolation.namespaces import stop_journalled_pods

    stop_journalled_pods(cluster, undo)


_CORE_HANDLERS: Ways = {
    COMMAND: _run_command,
    TABLES: _drop_tables,
    MARK: _remove_marker,
    undo_names.STOPPED_CONTAINER: _restart_container,
    undo_names.OUT_OF_SERVICE: _remove_out_of_service_taint,
    undo_names.GUEST_OBJECT: _delete_guest_object,
    undo_names.RESTORED_PODS: _stop_restored_pods,
    IMAGES: _remove_init_container,
    ACTION: OutOfClusterUndo(_run_action),
    HOME: OutOfClusterUndo(_fail_back, last=True),
    PATCH: _fail_back_in_cluster,
    BOOK: OutOfClusterUndo(_delete_ledger, last=True, inside=True),
}


class _Handlers(Mapping[str, "Way | OutOfClusterUndo"]):
    """The handlers of the core and of all systems. Those of the systems are imported on first use, so a broken system
    does not prevent a core fault from being undone."""

    def __getitem__(self, name: str) -> Way | OutOfClusterUndo:
        if name in _CORE_HANDLERS:
            return _CORE_HANDLERS[name]
        return self._all()[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._all())

    def __len__(self) -> int:
        return len(self._all())

    @staticmethod
    def _all() -> Ways:
        handlers = dict(_CORE_HANDLERS)
        for system, item in UNDO_HANDLERS.items():
            if item.name in handlers:
                remedy = f"rename the handler in {system.package}, or uninstall that package"
                raise UsageError(
                    "two undo handlers have the same name", value=item.name, remedy=remedy
                )
            handlers[item.name] = item.handler
        return handlers


WAYS: Ways = _Handlers()
"""Every undo handler, by its name in the journal."""
