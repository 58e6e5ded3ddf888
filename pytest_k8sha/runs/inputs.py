"""The files that a run reads and writes, and their defaults."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.settings import bundled

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.spec import FleetSpec
    from pytest_k8sha.results.exceptions import Rule

OUT = Path("k8sha-out")
EXCEPTIONS = Path("exceptions.yaml")


def read_exceptions(path: Path | None) -> tuple[Path, list[Rule]] | None:
    """Returns the exceptions file and its accepted findings, or None without a file. Raises `FileProblems`."""
    if not path and not EXCEPTIONS.exists():
        return None
    from pytest_k8sha.results.exceptions import read

    return path or EXCEPTIONS, read(path or EXCEPTIONS)


def demo_fleet() -> Path:
    """Returns the default fleet file: ``east`` is configured correctly, ``west`` has isolation flaws."""
    return bundled("fixtures", "fleets", "demo.yaml")


def read_fleet(
    cluster: tuple[str, ...], fleet: Path | None, registry: Registry | None = None
) -> FleetSpec:
    """Returns the fleet that the options describe, or the demo fleet. Raises `UsageError` and `FileProblems`."""
    from pytest_k8sha.clusters import spec
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models

    registry = registry or Registry()
    if cluster and fleet:
        raise UsageError("--cluster and --fleet are mutually exclusive")
    if cluster:
        return spec.from_options(cluster, registry, Models())

    return spec.from_file(fleet or demo_fleet(), registry, Models())
