"""Caches the versions that programs report, since each query takes up to half a second."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path

from pytest_k8sha.clusters.providers.local.commands import ETCDCTL, ETCDUTL, KUBECTL
from pytest_k8sha.core import files, processes
from pytest_k8sha.core.errors import ProgramFailed, ProgramUnavailable

_NUMBER = re.compile(r"v?(\d+\.\d+\.\d+)")


class Versions:
    """``memory`` is a file that all processes of one cache share."""

    def __init__(self, memory: Path) -> None:
        self._memory = memory

    def of(self, path: Path) -> str:
        """Raises `ProgramUnavailable` for a program that does not run or does not report its version."""
        stat = path.stat()
        stamp = f"{path.resolve()}:{stat.st_size}:{stat.st_mtime_ns}"
        versions = self._read()
        if stamp not in versions:
            versions[stamp] = _ask(path)
            self._memory.parent.mkdir(parents=True, exist_ok=True)
            # Of two writers at once the later one may drop what the other adds; then that program is asked again.
            files.write(self._memory, json.dumps({**self._read(), stamp: versions[stamp]}), mode=0o644)
        return versions[stamp]

    def _read(self) -> dict[str, str]:
        try:
            versions: dict[str, str] = json.loads(self._memory.read_text())
        except (OSError, ValueError):
            return {}
        return versions


def _ask(path: Path) -> str:
    if not os.access(path, os.X_OK):
        raise ProgramUnavailable(f"{path} is not executable")
    arguments = {ETCDCTL: ["version"], ETCDUTL: ["version"], KUBECTL: ["version", "--client"]}
    try:
        done = processes.run([path, *arguments.get(path.name, ["--version"])], timeout=30)
    except (ProgramFailed, ProgramUnavailable) as error:
        raise ProgramUnavailable(f"{path} does not run ({error.problem})") from error
    match = _NUMBER.search(done.stdout + done.stderr)
    if not match:
        raise ProgramUnavailable(f"{path} does not report its version")
    return match[1]
