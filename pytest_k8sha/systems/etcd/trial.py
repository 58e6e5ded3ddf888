"""Does a trial restore: restores a snapshot into a standalone etcd member outside the cluster, and reads it there."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdAccess
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.backups.plan import BUMP
from pytest_k8sha.extension import EnvironmentFailure, Impact, Inconclusive, K8shaError, eventually
from pytest_k8sha.systems.etcd.gateway import Gateway

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Tools
    from pytest_k8sha.core.safety.journal import Journal

_BUMPS_SINCE = (3, 5, 10)
"""The first version of etcdutl that has ``--bump-revision``."""
_TIMEOUT = 300.0
_START_TIMEOUT = 180.0
"""Seconds for etcd to start with a large store, on a machine that also runs a control plane."""
_GRACE = 5.0


_LOCAL_ERRORS = (
    "no space left",
    "quota exceeded",
    "too many open files",
    "cannot allocate memory",
    "permission denied",
    "operation not permitted",
    "read-only file system",
    "input/output error",
    "temporarily unavailable",
)
"""Error messages of etcd's binaries that point to this machine, not to the snapshot."""


class Untried(Inconclusive):
    """This machine could not restore a snapshot, so its validity is unknown."""


class Unrestorable(K8shaError):
    """etcd's own tool refuses to restore a snapshot, so the snapshot is unusable."""


def restore(
    tools: Tools, snapshot: Path, target: Path, *, membership: Sequence[str] = (), bump: int = BUMP
) -> None:
    """Creates the data folder of a new member from a snapshot. Without ``membership`` it forms a single-member cluster.

    ``target`` must not exist. Raises `Unrestorable` with the output of ``etcdutl``, `Untried` after a timeout or if
    this machine lacks a resource, and `EnvironmentFailure` if ``etcdutl`` is too old to bump revisions.
    """
    command = commands.argv(
        "{} snapshot restore {} --data-dir {}", tools.program("etcdutl"), snapshot, target
    )
    command += membership
    if bump:
        version = tools.version("etcdutl")
        if version < _BUMPS_SINCE:
            problem = "this etcdutl cannot skip revisions, so watches would silently become stale"
            raise EnvironmentFailure(
                problem, value=".".join(map(str, version)), remedy="use etcdutl 3.5.10 or newer"
            )
        command += ["--bump-revision", str(bump), "--mark-compacted"]

    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        done = processes.run(command, timeout=_TIMEOUT, check=False)
    except ProgramFailed as error:
        shutil.rmtree(target, ignore_errors=True)
        raise Untried(f"{snapshot.name} was not restored: {error}") from error

    if done.code:
        shutil.rmtree(target, ignore_errors=True)
        last_line = (done.stderr.strip().splitlines() or [f"it exited with {done.code}"])[-1]
        raise _classify_failure(
            done.code, f"etcdutl refuses to restore {snapshot.name}: {last_line[-400:]}"
        )


def _classify_failure(code: int, message: str) -> K8shaError:
    """Attributes a failure of the binary to the snapshot or to this machine, which may have killed it."""
    if code < 0 or any(phrase in message.lower() for phrase in _LOCAL_ERRORS):
        return Untried(
            message, remedy="check the disk space, memory and permissions on this machine"
        )
    return Unrestorable(message)


@contextmanager
def member(tools: Tools, data: Path, journal: Journal | None = None) -> Iterator[Gateway]:
    """Runs etcd on a data folder. It listens on sockets in a private folder, so only the current user can reach it. It
    holds every Secret without authentication, so it ends with this thread. ``journal`` covers kernels that cannot
    guarantee that.

    Raises `Unrestorable` if it does not start with this data, and `Untried` if this machine is the cause.
    """
    folder = data.parent
    command: list[str | Path] = [
        tools.program("etcd"),
        "--data-dir",
        data,
        "--log-level",
        "error",
        "--unsafe-no-fsync",
    ]
    # For the URL unix://HOST:PORT, etcd creates a socket named HOST:PORT in its working folder.
    command += [
        "--listen-client-urls",
        "unix://trial:1",
        "--advertise-client-urls",
        "unix://trial:1",
    ]
    command += ["--listen-peer-urls", "unix://trial:2"]
    log = folder / "trial.log"
    entry = (
        journal.intent("process", place=str(folder), role="etcd of a trial restore", kin=["etcd"])
        if journal
        else 0
    )
    program = processes.start(command, log=log, cwd=folder, die_with_parent=True, detached=True)
    if journal:
        journal.made(entry, pid=program.pid, created=program.id.created)

    gateway = Gateway(Etcd(EtcdAccess((f"unix://{folder}/trial:1",)), Impact.DISRUPT))

    def ready() -> bool:
        if program.code is not None:
            message = (
                f"etcd exited with {program.code} on the restored data: {log.read_text()[-500:]}"
            )
            raise _classify_failure(program.code, message)
        return "leader" in gateway.status()

    try:
        eventually(ready, what="the trial member answers", timeout=_START_TIMEOUT, interval=0.05)
        yield gateway
    finally:
        program.end(_GRACE)
        if journal:
            journal.gone([entry])
