"""One upgrade to test, and the file in which ``k8sha chart`` passes its cases to pytest."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from pydantic import TypeAdapter

from pytest_k8sha.core import files
from pytest_k8sha.systems.helm.releases.configuration import Configuration  # noqa: TC001 - pydantic

TIMEOUT = 300.0
"""Seconds for Helm's hooks, and again for the pods. It is the default of Helm."""


@dataclass(frozen=True, kw_only=True)
class UpgradeCase:
    """One chart with one values file."""

    release: str
    new: Configuration
    old: Configuration | None
    why_no_old: str = ""
    """Without ``old``: why there is nothing to upgrade from, such as "main does not have this chart"."""
    values_name: str = ""
    """The values file as the user knows it; empty for the chart's default values."""
    manifests: tuple[Path, ...] = ()
    """Objects that the release needs or manages, such as a Secret or the custom resources of an operator."""
    timeout: float = TIMEOUT
    keeps_old_values: bool = False
    """Whether the new version gets a values file of the old one, which the chart has since changed or removed."""

    @property
    def versions(self) -> str:
        """The versions of the chart, such as ``1.0.0 to 2.0.0``."""
        new = self.new.chart.version
        return f"{self.old.chart.version} to {new}" if self.old else new

    def __str__(self) -> str:
        return f"{self.release} with {self.values_name}" if self.values_name else self.release


def save(cases: list[UpgradeCase], path: Path) -> None:
    """Writes a file that only this user can read, because values can be secret."""
    files.write(path, TypeAdapter(list[UpgradeCase]).dump_json(cases))


def load(path: Path) -> list[UpgradeCase]:
    return TypeAdapter(list[UpgradeCase]).validate_json(path.read_bytes())
