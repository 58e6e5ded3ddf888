"""Generates the tables and the ClusterRole that follow a marker in a written page."""

from __future__ import annotations

import re
from pathlib import Path

from click.testing import CliRunner

from pytest_k8sha.checks import mutants
from pytest_k8sha.cli.app import app
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.tables import markdown_table
from pytest_k8sha.experiments.probes.control_plane_thresholds import GOALS
from pytest_k8sha.experiments.probes.traffic_thresholds import DEFAULTS

ROOT = Path(__file__).resolve().parents[2]
ROLE = "<!-- The role is made by ci/docs. -->\n"
"""The line before the ClusterRole in the manual."""


def with_fixes(pages: dict[Path, str]) -> None:
    """Updates the table with the share of read-only mutants that declare a fix, by suite."""
    checks = Catalogue.of([ROOT / "suites"]).checks
    has_fix: dict[str, list[bool]] = {}
    for mutant in mutants.read_only(mutants.built_in(), checks).values():
        has_fix.setdefault(checks[mutant.checks[0]].suite, []).append(mutant.fix)
    groups = {
        **dict(sorted(has_fix.items())),
        "all": [value for values in has_fix.values() for value in values],
    }
    rows = [
        [name, str(len(fixed)), str(sum(fixed)), f"{100 * sum(fixed) // len(fixed)} %"]
        for name, fixed in groups.items()
    ]
    with_table(pages, "share", ["suite", "read-only mutants", "with a fix", "share"], rows)


def with_role(pages: dict[Path, str]) -> None:
    """Updates the ClusterRole that `k8sha rbac` prints."""
    result = CliRunner().invoke(app, ["rbac"])
    if result.exit_code:
        raise SystemExit(result.output)
    replace(pages, ROLE, r"```yaml\n(.*\n)*?```\n", f"```yaml\n{result.output}```\n")


def with_trials(pages: dict[Path, str]) -> None:
    """Updates the table with the current default objective and time limit of each trial."""
    rows = [
        [
            f"`{name}`",
            f"`{trial.objective_text}`" if trial.objective_text else "none",
            f"{trial.within:g} s",
            trial.source,
        ]
        for name, trial in DEFAULTS.items()
    ]
    with_table(
        pages, "trials", ["experiment", "default objective", "time limit", "rationale"], rows
    )


def with_goals(pages: dict[Path, str]) -> None:
    """Updates the table with the current default of each goal."""
    rows = [[f"`{name}`", goal.default, goal.meaning, goal.source] for name, goal in GOALS.items()]
    with_table(pages, "goals", ["name", "default", "meaning", "rationale"], rows)


def with_table(pages: dict[Path, str], name: str, header: list[str], rows: list[list[str]]) -> None:
    """Updates the table after the marker of ``name``."""
    table = "\n".join(markdown_table(header, rows)) + "\n"
    replace(pages, f'<!-- ci/docs generates the table "{name}". -->\n', r"(\|.*\n)+", table)


def replace(pages: dict[Path, str], marker: str, old: str, new: str) -> None:
    """Replaces the block that matches ``old`` after the marker, in the page that has the marker."""
    paths = [path for path, text in pages.items() if marker in text]
    if len(paths) != 1:
        raise SystemExit(f"exactly one page in docs/ must have the line {marker.strip()}")
    before, _, rest = pages[paths[0]].partition(marker)
    pages[paths[0]] = (
        before + marker + re.sub(rf"\A(\n*)({old})?", lambda match: match[1] + new, rest)
    )


def chart_role() -> str:
    """The role of the Helm chart: that of all suites."""
    return "# Made by ci/docs.\n" + permissions.as_yaml(
        permissions.NAME, permissions.rules(permissions.EVERY.split())
    )
