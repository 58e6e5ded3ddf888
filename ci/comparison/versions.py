"""Builds the wheel of a version, and installs it in an environment of its own."""

from __future__ import annotations

import hashlib
import os
import subprocess  # noqa: TID251 - the package is what is compared, so its helpers cannot be used
import sys
import sysconfig
import tempfile
from dataclasses import dataclass
from importlib.metadata import distributions
from pathlib import Path

from platformdirs import user_cache_path

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("K8SHA_CACHE") or user_cache_path("k8sha")) / "compare"
UV = (sys.executable, "-m", "uv", "--quiet")


@dataclass(frozen=True)
class Version:
    wheel: Path
    digest: str
    commit: str = ""

    @classmethod
    def of(cls, name: str) -> Version:
        """Finds a wheel, or builds that of a Git revision."""
        if name.endswith(".whl"):
            commit = ""
            wheel = Path(name).resolve()
        else:
            commit = _run("git", "-C", ROOT, "rev-parse", "--verify", f"{name}^{{commit}}").strip()
            wheel = _built(commit)
        return cls(wheel, hashlib.sha256(wheel.read_bytes()).hexdigest()[:16], commit)

    def sources(self) -> Path:
        """Returns the files of the repository. A wheel has neither the guides nor the stored records."""
        if not self.commit:
            return ROOT

        folder = CACHE / "sources" / self.commit
        if not _is_complete(folder):
            _export(self.commit, folder)
            _mark_complete(folder)
        return folder

    def environment(self) -> Path:
        """Returns a virtual environment with the wheel."""
        folder = CACHE / "environments" / f"{self.digest}-{sys.implementation.cache_tag}"
        if _is_complete(folder):
            return folder

        _run(*UV, "venv", "--clear", "--no-project", "--python", sys.executable, folder)
        _install("--python", folder / "bin" / "python", "--no-deps", self.wheel)

        packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(folder)}))
        (packages / "dependencies.pth").write_text(f"{_dependencies(packages)}\n")
        _mark_complete(folder)
        return folder


def _built(commit: str) -> Path:
    folder = CACHE / "wheels" / commit
    if not _is_complete(folder):
        with tempfile.TemporaryDirectory() as sources:
            _export(commit, Path(sources))
            _run(*UV, "build", "--wheel", "--python", sys.executable, "--out-dir", folder, sources)
        _mark_complete(folder)

    (wheel,) = folder.glob("*.whl")
    return wheel


def _export(commit: str, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile() as archive:
        _run("git", "-C", ROOT, "archive", "--output", archive.name, commit)
        _run("tar", "-xf", archive.name, "-C", folder)


def _dependencies(packages: Path) -> Path:
    """Returns a folder with what the installed wheel requires, also to verify evidence.

    Wheels with the same requirements share it, so that a new release of a library causes no difference.
    """
    (package,) = distributions(name="pytest-k8sha", path=[str(packages)])
    requirements = []
    for line in package.requires or []:
        requirement = line.removesuffix("; extra == 'evidence'")
        if "extra ==" not in requirement:
            requirements.append(requirement)

    digest = hashlib.sha256("\n".join(sorted(requirements)).encode()).hexdigest()[:16]
    folder = CACHE / "dependencies" / f"{digest}-{sys.implementation.cache_tag}"
    if not _is_complete(folder):
        _install("--python", sys.executable, "--target", folder, *requirements)
        _mark_complete(folder)
    return folder


def _install(*arguments: str | Path) -> None:
    # Without bytecode, the first input would be slower than the others.
    _run(*UV, "pip", "install", "--compile-bytecode", *arguments)


def _is_complete(folder: Path) -> bool:
    return (folder / ".complete").exists()


def _mark_complete(folder: Path) -> None:
    (folder / ".complete").touch()


def _run(*words: str | Path) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, timeout=900).stdout
