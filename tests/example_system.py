"""Installs examples/system-memcached into a folder, without a network."""

from __future__ import annotations

import shutil
import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import registry
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.lint import rules

PROJECT = Path(__file__).parents[1] / "examples" / "system-memcached"
PACKAGE = "k8sha_memcached"
FIXTURES = PROJECT / PACKAGE / "fixtures"
CHECK = "AVL-MEM-001"
(MUTANT,) = mutants.load([FIXTURES / "mutants"]).values()
MUTANT_NAME = f"{PACKAGE}/{MUTANT.name}"


def install_wheel(site: Path) -> Path:
    """Builds the wheel and installs it with pip. Returns ``site``, for the import path."""
    pip = [
        sys.executable,
        "-m",
        "pip",
        "install",
        "--no-deps",
        "--no-index",
        "--no-build-isolation",
        "--no-cache-dir",
    ]
    processes.run([*pip, "--target", site, PROJECT], timeout=300)
    return site


def install(site: Path) -> Path:
    """Writes the package and the metadata that its wheel would install, which is faster than `install_wheel`.
    Returns ``site``."""
    project = tomllib.loads((PROJECT / "pyproject.toml").read_text())["project"]
    shutil.copytree(PROJECT / PACKAGE, site / PACKAGE)
    info = site / f"{project['name'].replace('-', '_')}-{project['version']}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(
        f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {project['version']}\n"
    )
    lines = []
    for group, points in project["entry-points"].items():
        lines += [f"[{group}]", *(f"{name} = {value}" for name, value in points.items())]
    (info / "entry_points.txt").write_text("\n".join(lines))
    return site


@contextmanager
def installed(site: Path) -> Iterator[Path]:
    """Installs the example for this process, for the duration of the block."""
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(install(site))
        _clear_caches()
        try:
            yield site
        finally:
            _clear_caches()
            for name in [name for name in sys.modules if name.startswith(PACKAGE)]:
                del sys.modules[name]


def _clear_caches() -> None:
    for function in (registry._entry_points, registry.systems, registry._load, rules.rule_of):
        function.cache_clear()


def good() -> list[dict[str, Any]]:
    return manifests.load([FIXTURES / "good.yaml"])


def broken() -> list[dict[str, Any]]:
    return MUTANT.changed(good())
