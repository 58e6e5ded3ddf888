"""Runs the Velero server on this machine against a cluster that k8sha created, to restore where Velero is not
installed."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local import ports
from pytest_k8sha.core.errors import StartFailed
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.extension import (
    Impact,
    NotEvaluated,
    UsageError,
    WaitTimeout,
    eventually,
    redact_text,
)
from pytest_k8sha.systems.velero.archive import API

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
    from pytest_k8sha.extension import ConnectedCluster

SERVER, PLUGIN = "velero", "velero-plugin-for-aws"
"""The binaries. Both are in Velero's images, and the server is also in its releases."""
KIN = [SERVER, PLUGIN]
"""The processes that the server starts. Each plugin is a process, including the built-in ones."""

IMAGE = "velero/velero:v1.18.3"
PLUGINS = "plugins"

PORT = 8080
"""The metrics port. No option changes it, so only one server can run on a machine at a time."""

MAKERS = (
    "backup",
    "backup-queue",
    "backup-operations",
    "backup-finalizer",
    "backup-deletion",
    "backup-sync",
    "gc",
    "schedule",
)
"""The controllers that create, copy or delete backups. A restore from a user's store must run none of them."""

_AVAILABLE_TIMEOUT = 120.0
_PORT_TIMEOUT = 60.0
_GRACE = 10.0
_TEMPORARY = "tmp"
"""Where Velero unpacks a backup, with its Secrets. The path is relative to the private working directory, because the
plugins also create their sockets there, and the path of a socket is limited to about 100 bytes."""


def programs(settings: Settings) -> tuple[Path, Path]:
    """Returns the server and its S3 plugin, from ``K8SHA_BIN_DIR`` or PATH. Raises `NotEvaluated` if one is missing."""
    folders = [str(settings.bin_dir or ""), os.environ.get("PATH", "")]
    searched = os.pathsep.join(folder for folder in folders if folder)

    paths = {}
    for name in (SERVER, PLUGIN):
        path = shutil.which(name, path=searched)
        if path:
            paths[name] = Path(path)

    missing = " and ".join(name for name in (SERVER, PLUGIN) if name not in paths)
    if missing:
        remedy = "put it on PATH; both are in Velero's images"
        raise NotEvaluated(f"this machine has no {missing}", remedy=remedy)
    return paths[SERVER], paths[PLUGIN]


class Server:
    """A Velero server for ``cluster``, with its objects in ``namespace``. ``folder`` is private, and holds its plugins.
    The process is recorded in ``journal``. ``environment`` replaces that of this process."""

    def __init__(
        self,
        cluster: ConnectedCluster,
        folder: Path,
        namespace: str,
        command: Sequence[str | Path],
        journal: Journal | None,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        self.cluster = cluster
        self.namespace = namespace
        self.log = folder / "velero.log"
        self._folder = folder
        self._command = command
        self._journal = journal
        self._environment = environment or os.environ
        self._program: processes.Program | None = None
        self._journal_entry = 0

    def start(self) -> None:
        """Starts the server. Raises `NotEvaluated` if its port stays in use."""
        try:
            eventually(
                lambda: ports.bindable(PORT), what=f"port {PORT} is free", timeout=_PORT_TIMEOUT
            )
        except WaitTimeout as error:
            problem = f"port {PORT} of this machine is in use, and Velero's server needs it"
            raise NotEvaluated(problem, remedy="free that port") from error

        if self._journal:
            self._journal_entry = self._journal.intent(
                "process", place=str(self._folder), role="velero", kin=KIN
            )

        (self._folder / _TEMPORARY).mkdir(mode=0o700, exist_ok=True)
        env = {
            **self._environment,
            "TMPDIR": _TEMPORARY,
            "VELERO_SCRATCH_DIR": str(self._folder),
            "VELERO_NAMESPACE": self.namespace,
        }
        self._program = processes.start(
            self._command,
            log=self.log,
            env=env,
            cwd=self._folder,
            die_with_parent=True,
            detached=True,
        )
        if self._journal:
            self._journal.made(
                self._journal_entry, pid=self._program.pid, created=self._program.id.created
            )

    def end(self) -> None:
        """Stops the server and its plugin processes. Idempotent."""
        if self._program is None:
            return

        self._program.end(_GRACE)
        self._program = None
        for stray in processes.processes_by_path(self._folder / PLUGINS, programs=KIN):
            stray.end(1.0)
        shutil.rmtree(self._folder / _TEMPORARY, ignore_errors=True)

        if self._journal:
            self._journal.gone([self._journal_entry])

    def keep(
        self, store: ObjectStorePlan, name: str = "default", *, read_only: bool = False
    ) -> None:
        """Creates a storage location for a bucket, and waits until it is available. Raises `WaitTimeout` with Velero's
        message if it is not, and `StartFailed` with the end of the log if the server has exited."""
        location = self.cluster.resource(API, "BackupStorageLocation")
        location.create(
            {"metadata": {"name": name}, "spec": spec_of(store, read_only=read_only)},
            self.namespace,
        )

        def status() -> dict[str, Any]:
            if self._program is None or self._program.code is not None:
                last = self.log.read_text(errors="replace")[-2000:]
                raise StartFailed("Velero's server has exited", logs={self.log: last})
            return dict(location.get(name, self.namespace).get("status") or {})

        eventually(
            status,
            what=f"the storage location {name} is available",
            timeout=_AVAILABLE_TIMEOUT,
            accept=lambda current: current.get("phase") == "Available",
            describe=lambda current: " ".join(
                filter(
                    None,
                    [current.get("phase", "no phase"), redact_text(current.get("message", ""))],
                )
            ),
        )


def spec_of(store: ObjectStorePlan, *, read_only: bool = False) -> dict[str, Any]:
    """Returns the spec of a BackupStorageLocation. Raises `NotEvaluated` for a directory, which Velero cannot read."""
    if not store.bucket:
        raise NotEvaluated(
            f"the store {store.name} is a folder, and Velero reads buckets", remedy="bucket: NAME"
        )

    config = {"region": store.region} if store.region else {}
    if store.endpoint:
        # S3 services other than AWS lack its host names and, often, its newer checksums.
        config |= {"s3ForcePathStyle": "true", "s3Url": store.endpoint, "checksumAlgorithm": ""}

    return {
        "provider": "velero.io/aws",
        "default": True,
        "accessMode": "ReadOnly" if read_only else "ReadWrite",
        "config": config,
        "objectStorage": {"bucket": store.bucket, "prefix": store.prefix.strip("/")},
    }


@contextmanager
def running(
    cluster: ConnectedCluster,
    folder: Path,
    *,
    namespace: str = "velero",
    restores_only: bool = False,
    journal: Journal | None = None,
    environment: Mapping[str, str] | None = None,
) -> Iterator[Server]:
    """Installs Velero's CRDs, and runs its server during the block. Credentials for the store are found as the AWS
    tools find them. ``folder``, ``journal`` and ``environment`` are as for `Server`. With ``restores_only`` it neither
    creates nor deletes backups.

    Raises `UsageError` if k8sha did not create the cluster, and `NotEvaluated` if a binary is missing.
    """
    if not cluster.state.made or cluster.ceiling < Impact.DISRUPT:
        problem = "Velero is only run on a cluster that k8sha created, with the impact ceiling disrupt or higher"
        raise UsageError(problem, value=cluster.name)

    program, plugin = programs(Settings.from_environment())
    plugins = folder / PLUGINS
    plugins.mkdir(mode=0o700, parents=True, exist_ok=True)
    shutil.copy(plugin, plugins)
    _install(cluster, program, folder, namespace)
    command: list[str | Path] = [
        program,
        "server",
        "--kubeconfig",
        cluster.state.kubeconfig,
        "--namespace",
        namespace,
    ]
    command += ["--plugin-dir", plugins, "--metrics-address", "127.0.0.1:0", "--profiler-address="]
    command += ["--store-validation-frequency", "2s", "--item-operation-sync-frequency", "1s"]
    if restores_only:
        # By default Velero waits 10 minutes for volumes to be bound, which never happens on simulated nodes.
        command += [
            "--disable-controllers",
            ",".join(makers_of(program)),
            "--resource-timeout",
            "30s",
        ]

    server = Server(cluster, folder, namespace, command, journal, environment)
    server.start()
    try:
        yield server
    finally:
        server.end()


def makers_of(program: Path) -> list[str]:
    """Returns the `MAKERS` that this server version lists in its help. The server exits on an unknown controller name
    (``removeControllers`` in ``pkg/cmd/server/server.go``)."""
    text = processes.run([program, "server", "--help"], timeout=60).stdout
    listed = re.search(r"--disable-controllers.*?Valid values are\s+([\w,-]+)", text, re.DOTALL)
    controllers = listed[1].split(",") if listed else MAKERS
    return [maker for maker in MAKERS if maker in controllers]


def _install(cluster: ConnectedCluster, program: Path, folder: Path, namespace: str) -> None:
    """Creates the CRDs, the namespace, and a Deployment without pods, from which a restore reads the helper image."""
    done = processes.run([program, "install", "--crds-only", "--dry-run", "-o", "yaml"], timeout=60)
    file = folder / "definitions.yaml"
    file.write_text(done.stdout)
    definitions = manifests.load([file])
    labels = {"app": "velero"}
    template = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "velero", "image": IMAGE}]},
    }
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "velero", "namespace": namespace},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template},
    }
    namespace_object = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    cluster.apply([*definitions, namespace_object, deployment])
    cluster.await_kinds(definitions)  # the server exits immediately if a CRD is missing
