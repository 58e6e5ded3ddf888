"""``k8sha explain``: describes a check or a problem, and how to fix it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import click

from pytest_k8sha.cli import catalog, console, options, recorded_run
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.reports import fix_plan, problem_lookup
from pytest_k8sha.reports.model import ReportModel
from pytest_k8sha.reports.problems import Problem, problems
from pytest_k8sha.reports.problems.cause_table import cause_table
from pytest_k8sha.reports.screen import wrap
from pytest_k8sha.rules.catalogue import Catalogue
from pytest_k8sha.rules.check_index import installed_checks

SHOWN = 20
"""The most problems that are described in full."""
_FIELDS = ("title", "severity", "impact", "why", "remedy", "controls")


@click.command("explain")
@click.argument("reference", metavar="CHECK|PROBLEM")
@click.option(
    "--checks",
    "paths",
    multiple=True,
    type=click.Path(path_type=Path, exists=True),
    metavar="PATH",
    help="A test file or folder with your own checks, which is imported. Not needed if the run has them. Repeatable.",
)
@options.teams
@recorded_run.record_options
@options.as_json
@options.debug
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
    if records or any(recorded_run.DEFAULT.glob("record*.jsonl")):
        model, arguments = recorded_run.read(records, exceptions, team, namespace)

    everything = problems(model)
    matches = problem_lookup.matching(reference, everything)
    checks = {
        group.name: {"id": group.name, **{key: getattr(group.newest, key) for key in _FIELDS}}
        for group in model.groups
    }
    if not matches and not _check_named(reference, checks):
        checks = _catalogue(paths) | checks

    check = _check_named(reference, checks)
    causes = cause_table().causes
    if not (check or matches or reference in causes):
        kind = (
            "no such check or problem"
            if model.runs
            else f"no such check, and no run in {recorded_run.DEFAULT}"
        )
        raise problem_lookup.unknown(reference, everything, kind=kind, checks=[*checks, *causes])

    names = (
        [check]
        if check
        else list(dict.fromkeys(name for problem in matches for name in problem.checks))
    )
    names = names or list(dict.fromkeys(row.partition(" ")[0] for row in causes[reference].checks))
    described = [checks[name] for name in names if name in checks]
    if as_json:
        from pytest_k8sha.reports import json_export

        console.dump({"checks": described, **json_export.problems_as_json(matches, model)})
        return

    if check:
        lines = [
            *_check(checks[check], full=True),
            *_results(check, model),
            *_problems(matches, model, arguments),
        ]
    else:
        # The first check shows the cause. The remedy is that of each problem, which is more specific.
        described = [
            entry | {"remedy": "" if matches else causes[reference].remedy or entry["remedy"]}
            for entry in described
        ]
        lines = [
            line
            for number, entry in enumerate(described)
            for line in _check(entry, full=number == 0)
        ]
        lines += _problems(matches, model, arguments)
        lines += ["the run has no problem with this cause"] if model.runs and not matches else []

    for line in lines:
        console.say(line)


def _check_named(reference: str, checks: dict[str, dict[str, Any]]) -> str:
    return next((name for name in checks if name.lower() == reference.lower()), "")


def _catalogue(paths: Sequence[Path]) -> dict[str, dict[str, Any]]:
    """Returns the lint rules, the bundled checks, those of installed systems, and those in ``paths``."""
    entries = (
        spec.as_dict() for spec in {**installed_checks(), **Catalogue.of(paths).checks}.values()
    )
    checks = {entry["id"]: {key: entry[key] for key in ("id", *_FIELDS)} for entry in entries}
    stored = catalog.index()
    if stored:
        return {**stored["lint_rules"], **checks}

    from pytest_k8sha.rules.lint import reference

    return reference.descriptions() | checks


def _check(check: dict[str, Any], *, full: bool) -> Iterator[str]:
    if not full:
        yield from wrap(f"{check['id']}: {check['title']}", f"{'also fails:':<13}")
        return

    facts = [f"{key} {check[key]}" for key in ("severity", "impact") if check[key]]
    yield from wrap(check["id"] + (f" ({', '.join(facts)})" if facts else ""))
    verb = "finds" if check["id"].startswith("LNT-") else "checks that"
    texts = {verb: check["title"], "why": check["why"], "remedy": check["remedy"]}
    for label, text in (*texts.items(), ("controls", ", ".join(check["controls"]))):
        if text:
            yield from wrap(text, f"{label + ':':<13}")


def _results(check: str, model: ReportModel) -> Iterator[str]:
    """Yields the verdict of a check on each cluster of the run."""
    results = [result for result in (*model.results, *model.absent) if result.name == check]
    for result in results:
        reason = "" if result.verdict is Verdict.FAILED else f": {result.reason}"
        where = f" on {result.cluster}" if result.cluster else ""
        yield from wrap(f"{result.verdict}{where}{reason}", f"{'result:':<13}")

    if model.runs and not results:
        yield f"{'result:':<13}the run did not include this check"


def _problems(problems: Sequence[Problem], model: ReportModel, arguments: str) -> Iterator[str]:
    for problem in problems[:SHOWN]:
        yield ""
        yield from wrap(problem.title, suffix=f" [{problem.id}]")
        facts = [
            problem.consequence.label,
            problem.severity,
            problem.cluster and f"cluster {problem.cluster}",
        ]
        facts += [
            problem.team and f"team {problem.team}",
            f"cause {problem.cause}",
            f"since {problem.since[:10]}",
        ]
        yield from wrap("; ".join(filter(None, facts)), "  ")
        for finding in problem.findings[:SHOWN]:
            text = ": ".join(filter(None, [finding.check, finding.subject, finding.seen]))
            yield from wrap(
                text + (f" (accepted {finding.accepted})" if finding.accepted else ""), "  - "
            )

        if problem.findings[SHOWN:]:
            yield f"  - and {len(problem.findings) - SHOWN:,} more findings, which --json lists"
        if problem.remedy:
            yield from wrap(problem.remedy, "  remedy: ")

        for step in fix_plan.plan([problem], model).steps:
            yield from (f"  {line}" for line in fix_plan.change_lines(step))

    rest = problems[SHOWN:]
    if rest:
        yield f"\nand {len(rest):,} more: `k8sha findings{arguments}` lists them"
    if problems:
        yield f"\nto accept one: k8sha accept ID --until DATE --reason TEXT{arguments}"
