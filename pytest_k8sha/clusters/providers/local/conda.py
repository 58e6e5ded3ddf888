"""Programs from conda-forge, by whichever of its clients is on PATH, with that client's own settings."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.local.components import Family
    from pytest_k8sha.clusters.providers.local.progress import ProgressReporter

CHANNEL = "conda-forge"
CLIENTS = ("micromamba", "mamba", "conda", "pixi")
_TIMEOUT = 600.0
SECONDS = 20.0
"""The typical duration of an installation."""


def client() -> Path | None:
    return next((Path(path) for path in map(shutil.which, CLIENTS) if path), None)


def install(tool: Path, family: Family, scratch: Path, pace: ProgressReporter) -> Path:
    """Installs the newest package that the family accepts, and returns the folder with its binaries. The caller removes
    ``scratch``. Raises `ProgramFailed` with the tail of the client's output."""
    package = f"{family.package}{family.range}"
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir(parents=True)
    if tool.name == "pixi":
        # pixi has only project and cached environments; `exec` uses a cached one.
        arguments = ["exec", "-c", CHANNEL, "-s", package, "printenv", "CONDA_PREFIX"]
        output = processes.run([tool, *arguments], timeout=_TIMEOUT).stdout
        prefix = output.strip().splitlines()[-1]
        return Path(prefix) / "bin"

    environment = scratch / "env"
    arguments = [
        "create",
        "-y",
        "-p",
        str(environment),
        "--override-channels",
        "-c",
        CHANNEL,
        package,
    ]
    processes.run(
        [tool, *arguments], timeout=_TIMEOUT, die_with_parent=True, watch=lambda _: pace.passes()
    )
    return environment / "bin"
