"""A run as the user asked for it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from pytest_k8sha.core.runtime.pytest_command import k8sha_options
from pytest_k8sha.runs.inputs import OUT, demo_fleet


@dataclass(frozen=True, kw_only=True)
class RunRequest:
    """The options of ``check``, ``run``, ``whatif``, ``chart`` and ``nightly``. Each command sets those that it has."""

    # What pytest checks, and how.
    cluster: tuple[str, ...] = ()
    fleet: Path | None = None
    standby: tuple[str, ...] = ()
    team: tuple[str, ...] = ()
    namespace: tuple[str, ...] = ()
    team_label: tuple[str, ...] = ()
    check_registry: tuple[str, ...] = ()
    impact: str | None = None
    keep: bool = False
    workers: str | None = None
    whatif: bool = False
    rehearse_patches: bool = False
    plugin_options: Sequence[str] = ()
    """Options for pytest that only one tool has."""
    pytest_args: Sequence[str] = ()
    """The user's arguments after ``--``."""

    # How the record is judged.
    compare: Path | None = None
    exceptions: Path | None = None
    fail_on: str = "any"

    # What is written and printed.
    out: Path = OUT
    sarif: Path | None = None
    junit: Path | None = None
    openreports: Path | None = None
    dot: Path | None = None
    verbose: bool = False
    details: bool = False
    as_json: bool = False

    def pytest_arguments(self) -> list[str]:
        """Returns the arguments that tell pytest what to check. The user's own come last, and so override the rest."""
        fleet = None
        if not self.cluster:
            fleet = self.fleet or demo_fleet()

        arguments = k8sha_options(
            cluster=self.cluster,
            fleet=fleet,
            standby=self.standby,
            namespace=self.namespace,
            team=self.team,
            team_label=self.team_label,
            check_registry=self.check_registry,
            impact=self.impact,
            keep="always" if self.keep else None,
        )
        if self.whatif:
            arguments.append("--k8sha-whatif")
        if self.rehearse_patches:
            arguments.append("--k8sha-rehearse-patches")
        return [*arguments, *self.plugin_options, *self.pytest_args]
