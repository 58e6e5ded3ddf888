"""Generates docs/checks.md and docs/matrix.md from the checks."""

from __future__ import annotations

import inspect
from itertools import groupby
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

from pytest_k8sha.checks import mutants
from pytest_k8sha.cli import catalog
from pytest_k8sha.core.catalogue import check_index
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.tables import markdown_table

ROOT = Path(__file__).resolve().parents[2]


def checks_page() -> str:
    """Returns the page that lists the checks of each suite."""
    lines = [
        "# Checks",
        "",
        (
            "`k8sha explain ID` says why a check matters and how to fix a failure. A check runs only on a cluster that "
            "allows its *impact* and has what it *requires*. *Controls* are the requirements of audit frameworks that "
            "it gives evidence for. The [detection matrix](matrix.md) lists the broken set-ups that each check must "
            "fail on. Generated from the code by `ci/docs`."
        ),
    ]
    described = catalog.described(mutants.catalogue_of())
    for suite, checks in groupby(described, key=lambda check: check["suite"]):
        lines += ["", f"## {suite.capitalize()}"]
        for check in checks:
            lines += _entry(check)
    return "\n".join(lines) + "\n"


def _entry(check: dict[str, Any]) -> list[str]:
    """Returns the lines about one check. With a heading for each, a search for an id leads to the check."""
    lines = ["", f"### {check['id']}", "", f"{check['title']}.", ""]

    lines.append(f"- Severity: {check['severity']}. Impact: {check['impact']}.")
    if check["requires"]:
        lines.append("- Requires: " + ", ".join(f"`{name}`" for name in check["requires"]))

    causes = dict.fromkeys(f"`{cause['name']}`" for cause in check["causes"])
    lines.append("- Causes: " + ", ".join(causes))

    inputs = []
    if check["on_manifests"]:
        inputs.append("manifests")
    if check["on_copy"]:
        inputs.append("a copy")
    if inputs:
        lines.append("- Also runs on: " + ", ".join(inputs))

    if check["controls"]:
        lines.append("- Controls: " + ", ".join(check["controls"]))

    details = inspect.getdoc(resolve_name(check_index.function_of(check["id"])))
    if details:
        lines += ["", details]
    return lines


def matrix_page() -> str:
    """Returns the page that lists each check with the mutants on which it must fail."""
    known = mutants.built_in().values()
    lines = [
        "# The detection matrix",
        "",
        (
            "Every check must pass on a good set-up, and fail on these mutants: set-ups that are broken on purpose "
            "(`fixtures/mutants/`). Each pair is tested on real clusters: by `tests/mutants` and `tests/integration` "
            "on local clusters, and by `tests/kind` if pods must run. `tests/mutants` and `tests/kind` print their "
            "results. Generated from the mutants by `ci/docs`."
        ),
        "",
        "The mutant `handbook` is a tenant that is set up as in typical introductory guides, with their usual gaps.",
        "",
    ]

    rows = []
    for check, spec in sorted(Catalogue.of([ROOT / "suites"]).checks.items()):
        names = sorted(mutant.name for mutant in known if check in mutant.checks)
        rows.append([check, spec.title, ", ".join(names)])

    lines += markdown_table(["check", "rule", "must fail on"], rows)
    return "\n".join(lines) + "\n"
