"""Allows one test at a time to inject faults, because the effects of unrelated faults cannot be separated.

A Lease excludes other machines, and a file lock excludes other processes on this one. The Lease is labelled with the
run and journalled, so `k8sha recover` removes it if the process was killed. Otherwise it expires. The process keeps
renewing it, because a test may hold a fault for any length of time.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from filelock import FileLock, Timeout

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, K8shaError
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of
from pytest_k8sha.core.kubernetes.timestamps import format_micro_timestamp
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

_RELEASE_TIMEOUT = 60.0
_RENEW_TIMEOUT = 5.0
"""Timeout of a renewal request, in seconds."""
_RETRY_INTERVAL = 1.0
"""Seconds until a failed renewal is repeated. The Lease may have expired while the API server was down."""

NAMESPACE = "kube-system"
NAME = "k8sha-experiment"

_held: dict[Path, tuple[str, threading.Thread]] = {}
"""The experiment for which this process holds a lock, and its thread, by the lock's file."""


class Locked(EnvironmentFailure):
    """Another experiment is running on this cluster."""


class ClusterLock:
    """A context manager that locks a cluster for one experiment. If the process dies, the lock expires after
    ``seconds``. An expired lock is taken over. The thread that holds the lock can enter it again, so its faults nest.

    Raises `Locked` if another experiment holds the lock, `ApiError` or `TransportError`.
    """

    def __init__(
        self,
        cluster: ConnectedCluster,
        experiment: str,
        seconds: float,
        *,
        folder: Path | None = None,
    ) -> None:
        self._cluster = cluster
        self._experiment = experiment
        self._seconds = max(1, round(seconds))
        self._folder = folder or Settings.from_environment().state / "experiments"
        self._uid = ""
        self._acquired_at = 0.0
        self._since = clock.Deadline(0)
        self._released = threading.Event()
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        # The file is named after the uid of kube-system, since a cluster may have several names.
        cluster_uid = self._cluster.client.get(f"/api/v1/namespaces/{NAMESPACE}")["metadata"]["uid"]
        path = self._folder / f"{cluster_uid}.lock"
        if self._is_held_by_this_thread(path):
            return self

        with ExitStack() as stack:
            self._lock_file(path, stack)
            self._acquire_lease()
            stack.callback(self._release)
            renewer = threading.Thread(target=self._renew, name="k8sha-lock", daemon=True)
            renewer.start()
            stack.callback(renewer.join, _RENEW_TIMEOUT)
            stack.callback(self._released.set)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _is_held_by_this_thread(self, path: Path) -> bool:
        """Raises `Locked` if another thread holds the lock, whose faults might not be undone in reverse order."""
        if path not in _held:
            return False

        experiment, thread = _held[path]
        if thread is not threading.current_thread():
            raise Locked(
                f"{self._experiment} cannot start on cluster {self._cluster.name}, because the fault "
                f"{experiment} of another thread is still in effect",
                remedy="inject both from one thread, with one inside the block of the other",
            )
        return True

    def _lock_file(self, path: Path, stack: ExitStack) -> None:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = FileLock(path)
        try:
            lock.acquire(timeout=0)
        except Timeout:
            problem = f"another process on this machine is running an experiment on cluster {self._cluster.name}"
            raise Locked(problem, remedy="wait for it to finish") from None

        stack.callback(lock.release)
        _held[path] = (self._experiment, threading.current_thread())
        stack.callback(_held.pop, path)

    def _acquire_lease(self) -> None:
        """Creates the Lease, after deleting an expired one. Raises `Locked` if another run holds it."""
        leases = self._cluster.resource("coordination.k8s.io/v1", "Lease")
        now = server_time(self._cluster)
        try:
            lease = leases.create(self._lease(now), NAMESPACE)
        except ApiError as error:
            if error.status != 409:
                raise

            existing = leases.find(NAME, NAMESPACE)
            if existing:
                if not has_expired(existing, now):
                    raise self._locked_by(existing, now) from error
                # Another run may delete it first; the next create decides who wins.
                with suppress(ApiError):
                    leases.delete(NAME, NAMESPACE, uid=existing["metadata"]["uid"])

            try:
                lease = leases.create(self._lease(now), NAMESPACE)
            except ApiError as second:
                if second.status != 409:
                    raise
                raise Locked(
                    f"another experiment on cluster {self._cluster.name} acquired the lock first"
                ) from second

        self._uid = lease["metadata"]["uid"]
        self._acquired_at = now
        self._since = clock.Deadline(0)

    def _renew(self) -> None:
        """Renews the Lease until it is released or replaced. Errors are retried, because the fault may affect the API
        server."""
        path = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases/{NAME}"
        interval = self._seconds / 3
        pause = interval
        while not self._released.wait(pause):
            pause = interval
            # The server's time at the acquisition, plus what has elapsed here since.
            renewed = format_micro_timestamp(self._acquired_at + self._since.spent)
            body = {"metadata": {"uid": self._uid}, "spec": {"renewTime": renewed}}
            try:
                self._cluster.client.request("PATCH", path, body=body, timeout=_RENEW_TIMEOUT)
            except K8shaError as error:
                # 422: the Lease was replaced (UIDs are immutable)
                if isinstance(error, ApiError) and error.status in {404, 409, 422}:
                    return
                pause = min(interval, _RETRY_INTERVAL)

    def _lease(self, now: float) -> dict[str, Any]:
        stamp = format_micro_timestamp(now)
        return {
            "metadata": {"name": NAME, "annotations": {"k8sha.dev/experiment": self._experiment}},
            "spec": {
                "holderIdentity": f"{self._cluster.run.id}/{self._cluster.run.owner}/{ProcessId.own().pid}",
                "leaseDurationSeconds": self._seconds,
                "acquireTime": stamp,
                "renewTime": stamp,
            },
        }

    def _locked_by(self, lease: Mapping[str, Any], now: float) -> Locked:
        spec = lease.get("spec") or {}
        run = labels_of(lease).get(LABEL_RUN, "")
        experiment = annotations_of(lease).get("k8sha.dev/experiment", "an experiment")
        remaining = int(spec.get("leaseDurationSeconds") or 0) - (age(lease, now) or 0.0)
        holder = f"run {run}" if run else "its run"
        return Locked(
            f"{experiment} is running on cluster {self._cluster.name}, started by "
            f"{spec.get('holderIdentity') or 'another run'}; its lock {NAMESPACE}/{NAME} expires in {remaining:.0f} s",
            remedy=f"wait for it to end; if {holder} was killed, `k8sha recover` on its machine removes the lock",
        )

    def _release(self) -> None:
        """Deletes the Lease if this experiment still holds it. Retries, because the API server may still be
        recovering."""

        def removed() -> bool:
            with ApiError.suppress(404, 409):  # already deleted, or replaced by another run
                self._cluster.resource("coordination.k8s.io/v1", "Lease").delete(
                    NAME, NAMESPACE, uid=self._uid
                )
            return True

        eventually(
            removed, what=f"the lock {NAMESPACE}/{NAME} is removed", timeout=_RELEASE_TIMEOUT
        )


def has_expired(lease: Mapping[str, Any], now: float) -> bool:
    """Whether a lock has expired at ``now``, in seconds since the epoch on the server's clock."""
    seconds = age(lease, now)
    if seconds is None:
        return True

    duration = int((lease.get("spec") or {}).get("leaseDurationSeconds") or 0)
    return seconds > duration
