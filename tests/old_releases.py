"""Runs `k8sha` of an earlier commit, from the history of this clone and with the installed dependencies."""

from __future__ import annotations

import os
import shutil
import subprocess  # noqa: TID251 - an archive is not text
import sys
import tomllib
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement

ROOT = Path(__file__).parents[1]


@dataclass(frozen=True)
class Release:
    """The source of a commit in ``folder``; without one, the installed release."""

    folder: Path | None = None

    def run(
        self, *arguments: object, cwd: Path, env: dict[str, str]
    ) -> subprocess.CompletedProcess[str]:
        """Runs `k8sha`, and expects the exit code 0 or 1."""
        environment = os.environ | env
        environment.pop("K8SHA_NOTIFY", None)
        if self.folder:
            environment["PYTHONPATH"] = os.pathsep.join(
                filter(None, [str(self.folder), os.environ.get("PYTHONPATH")])
            )

        command = [
            sys.executable,
            "-c",
            "from pytest_k8sha.cli import main; main()",
            *map(str, arguments),
        ]
        done = subprocess.run(
            command,
            cwd=cwd,
            env=environment,
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )
        assert done.returncode in {0, 1}, done.stdout + done.stderr
        return done


def checkout(commit: str, folder: Path) -> Release:
    """Extracts a commit into ``folder``. Skips the test if the commit or one of its dependencies is missing."""
    git = shutil.which("git")
    if git is None:
        pytest.skip("not run: git is not installed")
    archive = subprocess.run([git, "-C", ROOT, "archive", commit], capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(
            f"not run: this clone does not have the commit {commit}; run `git fetch --unshallow`"
        )

    folder.mkdir(parents=True)
    subprocess.run([shutil.which("tar"), "-x", "-C", folder], input=archive.stdout, check=True)

    project = tomllib.loads((folder / "pyproject.toml").read_text("utf-8"))["project"]
    for dependency in map(Requirement, project["dependencies"]):
        try:
            metadata.version(dependency.name)
        except metadata.PackageNotFoundError:
            pytest.skip(
                f"not run: the commit {commit} needs {dependency.name}, which is not installed"
            )

    _write_metadata(folder, project)
    return Release(folder)


def _write_metadata(folder: Path, project: dict) -> None:
    """Declares the commit's own entry points, which then hide those of the installed release. Building a wheel instead
    would need a package registry."""
    info = folder / "pytest_k8sha-0.1.0.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: pytest-k8sha\nVersion: 0.1.0\n")

    lines = []
    for group, entries in project["entry-points"].items():
        lines.append(f"[{group}]")
        lines.extend(f"{name} = {value}" for name, value in entries.items())
    (info / "entry_points.txt").write_text("\n".join(lines) + "\n")
