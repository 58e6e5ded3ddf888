"""The `kind` command, found on PATH: one call a function, each with a deadline."""

from __future__ import annotations

import re
import shutil
import signal
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.kind.creation_progress import CreationProgress
from pytest_k8sha.core import clock, commands, temporary
from pytest_k8sha.core.errors import ProgramFailed, ProgramUnavailable
from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.clusters.providers.kind.engine import Engine

KIND = "kind"
REMEDY = "install kind (https://kind.sigs.k8s.io/docs/user/quick-start/#installation) so that it is on PATH"

_ANSWER = 30.0
_DELETE = 90.0
_LOAD = 300.0
_GRACE = 5.0
_LOG_INTERVAL = 0.5
_TAIL = 4000
_PULL = 3600.0
"""Seconds for the download of a node image, which has about 400 MB."""


class Interrupted(ProgramFailed):
    """A Ctrl-C ended the command, so its logs are not useful."""


def find() -> Path | None:
    """Where the command is; None when it is not on PATH."""
    path = shutil.which(KIND)
    return Path(path) if path else None


def version(path: Path) -> str:
    return processes.run([path, "version"], timeout=_ANSWER).stdout.strip()


def pull_failure(output: str) -> str:
    """The node image that kind could not pull, with the engine's last line; empty after any other failure."""
    match = re.search(
        r'failed to pull image "([^"]+)": command "(?:docker|podman|nerdctl) pull', output
    )
    if match is None:
        return ""
    reason = output.strip().splitlines()[-1].removeprefix("Command Output: ")
    return f"the node image {match[1]} could not be pulled: {reason}"


class Kind:
    """The command with one engine. Every call names its kubeconfig: the user's own is never read, locked or changed."""

    def __init__(self, engine: Engine) -> None:
        self.engine = engine

    def create(
        self,
        cluster: str,
        *,
        kubeconfig: Path,
        config: Path,
        image: str,
        log: Path,
        timeout: float,
        progress: Progress = lambda _: None,
    ) -> float:
        """Creates a cluster, and retains its nodes on failure so that their logs can be read. Does not wait for the
        nodes: kind would start kubectl in a loop without a pause, which slows the start.

        The download of the node image does not count towards ``timeout``. Returns the seconds that it took.

        kind dies with the calling thread, so creation stops if this process is killed. Raises `ProgramFailed` with the
        tail of its output.
        """
        arguments: list[str | Path] = [
            "create",
            "cluster",
            "--name",
            cluster,
            "--kubeconfig",
            kubeconfig,
        ]
        arguments += ["--config", config, "--retain"]
        arguments += ["--image", image] if image else []
        before = log.stat().st_size if log.exists() else 0
        program = processes.start(
            [self._path(), *arguments],
            log=log,
            env=self.engine.environment,
            cwd=log.parent,
            die_with_parent=True,
        )
        steps = CreationProgress(log, before, progress)
        deadline = clock.Deadline(timeout)
        pull_time = 0.0
        code = None
        try:
            while code is None and not deadline.passed:
                code = program.wait(min(_LOG_INTERVAL, deadline.left))
                steps.report()
                if steps.is_pulling:
                    pull_time = min(deadline.spent, _PULL)
                    deadline = replace(deadline, seconds=timeout + pull_time)
        finally:
            program.end(_GRACE)

        if code == -signal.SIGINT:
            raise Interrupted("kind create cluster was interrupted")
        if code != 0:
            output = log.read_bytes()[before:].decode("utf-8", "replace").strip()[-_TAIL:]
            outcome = (
                f"did not end within {deadline.seconds:.0f} s"
                if code is None
                else f"ended with {code}"
            )
            raise ProgramFailed(f"kind create cluster {outcome}: {output}")
        return pull_time

    def delete(self, cluster: str, *, kubeconfig: Path) -> None:
        self._run(
            ["delete", "cluster", "--name", cluster, "--kubeconfig", kubeconfig], timeout=_DELETE
        )

    def kubeconfig(self, cluster: str) -> str:
        return self._run(["get", "kubeconfig", "--name", cluster], timeout=_ANSWER).stdout

    def export_logs(self, cluster: str, folder: Path, *, timeout: float) -> str:
        """Exports the nodes' logs to ``folder``. Returns the error, if any, since the export may be partial."""
        try:
            self._run(commands.argv("export logs {} --name {}", folder, cluster), timeout=timeout)
        except ProgramFailed as error:
            return str(error)
        return ""

    def load(self, cluster: str, image: str, nodes: Sequence[str]) -> None:
        """Copies an image of the engine to the nodes.

        `kind load` fails with Docker's containerd image store (https://github.com/kubernetes-sigs/kind/issues/3795),
        and for nodes that are newer than kind. The nodes then import the image themselves.
        """
        where = commands.Options(commands.argv("--name {} --nodes {}", cluster, ",".join(nodes)))
        # `kind load docker-image` uses Docker, whatever engine kind is set to use.
        if self.engine.name == "docker" and self._load("docker-image", image, where):
            return

        with temporary.folder() as folder:
            archive = folder / "image.tar"
            self.engine.save(image, archive, timeout=_LOAD)
            if not self._load("image-archive", archive, where):
                # The archive may list other platforms. Unlike kind, import only the platform of the node.
                command = ("ctr", "--namespace=k8s.io", "images", "import", "--digests", "-")
                for node in nodes:
                    self.engine.execute(node, *command, stdin=archive.read_bytes(), timeout=_LOAD)

    def _load(self, subcommand: str, source: str | Path, where: commands.Options) -> bool:
        """Returns whether `kind load` succeeded."""
        try:
            self._run(commands.argv("load {} {} {}", subcommand, source, where), timeout=_LOAD)
        except ProgramFailed:
            return False
        return True

    def _run(self, arguments: Sequence[str | Path], *, timeout: float) -> processes.Completed:
        return processes.run(
            [self._path(), *arguments], timeout=timeout, env=self.engine.environment
        )

    @staticmethod
    def _path() -> Path:
        path = find()
        if path is None:
            raise ProgramUnavailable("the kind command is not on PATH", remedy=REMEDY)
        return path
