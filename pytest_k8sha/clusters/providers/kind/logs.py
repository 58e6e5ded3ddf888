"""The logs of a kind cluster, in its folder."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.base import log_tails
from pytest_k8sha.core import clock

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.kind.command import Kind

_FRESH = 10.0
"""The minimum seconds between two exports."""
_STARTUP_LOGS = ("control-plane/kubelet", "control-plane/serial", "control-plane/containerd")
"""The logs that best explain a failed start."""


class Logs:
    """``logs/kind-create.log``, and ``logs/nodes/``: what `kind export logs` collects."""

    def __init__(self, cluster_folder: Path, cluster: str) -> None:
        self._folder = cluster_folder / "logs"
        self._folder.mkdir(mode=0o700, exist_ok=True)
        self._nodes = self._folder / "nodes"
        self._problem = self._folder / "export-problem.log"
        self._cluster = cluster

    @property
    def created(self) -> Path:
        """The log of `kind create`."""
        return self._folder / "kind-create.log"

    @property
    def fresh(self) -> bool:
        """Whether the nodes' logs have just been fetched."""
        return self._nodes.exists() and clock.epoch() - self._nodes.stat().st_mtime < _FRESH

    def export(self, kind: Kind, *, timeout: float) -> None:
        """Exports the nodes' logs again. An export error is written to a separate log."""
        shutil.rmtree(self._nodes, ignore_errors=True)
        self._problem.unlink(missing_ok=True)
        problem = kind.export_logs(self._cluster, self._nodes, timeout=timeout)
        if problem:
            self._problem.write_text(problem)
        elif self._nodes.exists():
            os.utime(self._nodes)  # on a busy machine an export takes longer than _FRESH

    def files(self) -> dict[str, Path]:
        """The log files by a short name: ``kind-create``, ``control-plane/kubelet``, ``worker/pods/…``."""
        files = {path.stem: path for path in sorted(self._folder.glob("*.log"))}
        for path in sorted(self._nodes.rglob("*")):
            inner = path.relative_to(self._nodes)
            # `containers/` holds links to what lies in `pods/`.
            if path.is_file() and not path.is_symlink() and "containers" not in inner.parts:
                short = str(inner.with_suffix("")).removeprefix(f"{self._cluster}-")
                files[short] = path
        return files

    def tails(self) -> dict[Path, str]:
        """Returns the tails of the logs that best explain a failed start."""
        files = self.files()
        names = ("kind-create", *_STARTUP_LOGS, "export-problem")
        return log_tails(files[name] for name in names if name in files)
