"""The output of `k8sha explain`: a check or a cause, and its problems."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import printable
from pytest_k8sha.results.fixes import fix_plan
from pytest_k8sha.results.problems import Problem, details
from pytest_k8sha.results.problems.cause_table import cause_table
from pytest_k8sha.results.terminal.screen import wrap

if TYPE_CHECKING:
    from pytest_k8sha.results import searches
    from pytest_k8sha.results.model import ReportModel

SHOWN = 20
"""The most problems that are described in full."""


def _label(name: str) -> str:
    return f"{name}:".ljust(13)


def describe_check(check: dict[str, Any]) -> Iterator[str]:
    facts = ", ".join(f"{key} {check[key]}" for key in ("severity", "impact") if check[key])
    heading = f"{check['id']} ({facts})" if facts else check["id"]
    yield from wrap(heading)

    verb = "finds" if check["id"].startswith("LNT-") else "checks that"
    texts = {
        verb: check["title"],
        "why": check["why"],
        "remedy": check["remedy"],
        "controls": ", ".join(check["controls"]),
    }
    for name, text in texts.items():
        if text:
            yield from wrap(text, _label(name))


def describe_cause(
    cause: str, checks: list[dict[str, Any]], *, has_problems: bool
) -> Iterator[str]:
    """Describes the first check in full, since it shows the cause, and names the others."""
    if not checks:
        return

    first, *others = checks
    if has_problems:
        remedy = ""  # each problem has its own, which is more specific
    else:
        remedy = cause_table().causes[cause].remedy or first["remedy"]

    yield from describe_check(first | {"remedy": remedy})
    for check in others:
        yield from wrap(f"{check['id']}: {check['title']}", _label("also fails"))


def describe_search_kind(kind: searches.ProblemKind) -> Iterator[str]:
    yield f"{kind.cause} (severity {kind.severity}, found by a fault search)"
    yield from wrap(kind.why, _label("why"))


def describe_results(check: str, model: ReportModel) -> Iterator[str]:
    """Yields the verdict of a check on each cluster of the run."""
    results = [result for result in (*model.results, *model.absent) if result.name == check]
    for result in results:
        where = f" on {result.cluster}" if result.cluster else ""
        # The problems that follow are the reason for a failure.
        reason = "" if result.verdict is Verdict.FAILED else f": {result.reason}"
        yield from wrap(f"{result.verdict}{where}{reason}", _label("result"))

    if model.runs and not results:
        yield f"{_label('result')}the run did not include this check"


def describe_problems(
    problems: Sequence[Problem], model: ReportModel, arguments: str
) -> Iterator[str]:
    first_with_remedy: dict[str, Problem] = {}
    for problem in problems[:SHOWN]:
        remedy = problem.remedy
        first = first_with_remedy.setdefault(remedy, problem)
        if problem.call and first is not problem:
            remedy = f"the same as for {first.id}"

        yield ""
        yield from _describe_problem(problem, remedy, model)

    if len(problems) > SHOWN:
        yield f"\nand {len(problems) - SHOWN:,} more: `k8sha findings{arguments}` lists them"
    if problems:
        yield f"\nto accept one: k8sha accept ID --until DATE --reason TEXT{arguments}"


def _describe_problem(problem: Problem, remedy: str, model: ReportModel) -> Iterator[str]:
    """Yields the title of a problem, its facts, its findings, its remedy and its patch."""
    yield from wrap(problem.title, suffix=f" [{problem.id}]")

    facts: list[str] = ["suggestion" if problem.suggestion else problem.label]
    if problem.severity:
        facts.append(problem.severity)
    if problem.cluster:
        facts.append(f"cluster {problem.cluster}")
    if problem.team:
        facts.append(f"team {problem.team}")
    facts.append(f"cause {problem.cause}")
    yield from wrap("; ".join(facts), "  ")

    for part in problem.parts:
        yield from wrap(part.title, "  includes: ", suffix=f" [{part.id}]")
        # The remedy of a root cause replaces those of its parts, and patches are printed below.
        has_own_step = not problem.is_root_cause and not part.fix and part.remedy != remedy
        if has_own_step:
            yield from wrap(part.remedy, "    remedy: ")

    for paragraph in (*details.evidence(problem, SHOWN), *details.advice(problem, remedy)):
        yield from _paragraph(paragraph)

    for step in fix_plan.plan([problem], model).steps:
        for line in fix_plan.change_lines(step):
            yield f"  {line}"


def _paragraph(paragraph: details.Paragraph) -> list[str]:
    kind, label, text, note = paragraph
    if note:
        text += f" ({note})"

    if kind == "finding":
        return wrap(f"{label}: {text}", "  - ")
    if kind == "code":  # on one line, so that it can be copied
        return [printable(f"  {label.lower()}: {text}").replace("\n", " ")]
    return wrap(text, f"  {label.lower()}: ")
