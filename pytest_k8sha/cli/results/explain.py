"""``k8sha explain``: describes a check or a problem, and how to fix it."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.catalogue import index_file
from pytest_k8sha.core.catalogue.check_index import installed_checks
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.registry import has_third_party_systems
from pytest_k8sha.results import searches
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.problems import Problem, problem_lookup, problems
from pytest_k8sha.results.problems.cause_table import cause_table
from pytest_k8sha.results.terminal import explanation
from pytest_k8sha.runs import inputs

_FIELDS = ("title", "severity", "impact", "why", "remedy", "controls")


@click.command("explain", cls=options.Command)
@click.argument("reference", metavar="CHECK|PROBLEM")
@options.repeatable(
    "--checks",
    "paths",
    type=options.EXISTING_PATH,
    metavar="PATH",
    help="A test file or folder with your own checks, which is imported. Not needed if the run has them.",
)
@options.teams
@recorded_run.record_options
@options.as_json
def explain(
    reference: str,
    *,
    paths: tuple[Path, ...],
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    records: tuple[Path, ...],
    exceptions: Path | None,
    as_json: bool,
) -> None:
    """Explain what is checked, why it matters and how to fix it, with the affected objects and their patches.

    The argument is a check id such as AVL-PDB-001, or a cause or problem id that `k8sha findings` lists. A check or
    a cause needs no run.
    """
    model = ReportModel([], [], [], [])
    arguments = ""
    if records or any(inputs.OUT.glob("record*.jsonl")):
        model, arguments = recorded_run.read(records, exceptions, team, namespace)

    everything = problems(model)
    matches = problem_lookup.matching(reference, everything)
    checks = _recorded_checks(model)
    # The catalogue imports the user's test files, so it is read only if the run does not have the answer.
    if not matches and not _check_named(reference, checks):
        checks = _catalogue(paths) | checks

    check = _check_named(reference, checks)
    search_kinds = {kind.cause: kind for kind in searches.KINDS.values()}
    causes = [*cause_table().causes, *search_kinds]
    if not (check or matches or reference in causes):
        kind = "no such check or problem"
        if not model.runs:
            kind = f"no such check, and no run in {inputs.OUT}"
        raise problem_lookup.unknown(reference, everything, kind=kind, checks=[*checks, *causes])

    names = [check] if check else _checks_of_cause(reference, matches)
    described = [checks[name] for name in names if name in checks]
    if as_json:
        from pytest_k8sha.results.formats import json_export

        console.dump({"checks": described, **json_export.problems_as_json(matches, model)})
        return

    search_kind = (
        searches.kind_of(matches[0].findings[0]) if matches else search_kinds.get(reference)
    )
    if check:
        lines = [
            *explanation.describe_check(checks[check]),
            *explanation.describe_results(check, model),
        ]
    elif search_kind:
        lines = list(explanation.describe_search_kind(search_kind))
    else:
        lines = list(explanation.describe_cause(reference, described, has_problems=bool(matches)))

    if model.runs and not check and not matches:
        lines.append("the run has no problem with this cause")

    lines += explanation.describe_problems(matches, model, arguments)
    console.say_all(lines)


def _recorded_checks(model: ReportModel) -> dict[str, dict[str, Any]]:
    """Returns the description of each check of the run, by id."""
    checks = {}
    for group in model.groups:
        fields = {key: getattr(group.newest, key) for key in _FIELDS}
        checks[group.name] = {"id": group.name, **fields}
    return checks


def _checks_of_cause(reference: str, matches: Sequence[Problem]) -> list[str]:
    """Returns the checks that found the problems or, without any, those that can find the cause."""
    names: list[str] = []
    for problem in matches:
        names += problem.checks

    if not names and reference in cause_table().causes:
        rows = cause_table().causes[reference].checks
        names = [row.partition(" ")[0] for row in rows]
    return list(dict.fromkeys(names))


def _check_named(reference: str, checks: dict[str, dict[str, Any]]) -> str:
    """Returns the id of a check, which the user may type in any case. Empty if there is no such check."""
    for name in checks:
        if name.lower() == reference.lower():
            return name
    return ""


def _catalogue(paths: Sequence[Path]) -> dict[str, dict[str, Any]]:
    """Returns the lint rules, the bundled checks, those of installed systems, and those in ``paths``."""
    specs = {**installed_checks(), **Catalogue.of(paths).checks}
    checks = {}
    for spec in specs.values():
        entry = spec.as_dict()
        checks[spec.id] = {key: entry[key] for key in ("id", *_FIELDS)}

    if not has_third_party_systems():
        return index_file.read()["lint_rules"] | checks

    from pytest_k8sha.lint import reference

    return reference.descriptions() | checks
