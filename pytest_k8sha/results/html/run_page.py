"""Renders a model as one static page that sends no requests and is readable without scripts.

The most important results are shown in full. Beyond a text budget, results
get one line each, and omitted ones are counted. The record contains everything.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results import labels, searches
from pytest_k8sha.results.answers import text as answers_text
from pytest_k8sha.results.answers.questions import is_nothing_broken, report_answers
from pytest_k8sha.results.findings import foreign_clusters, of_result
from pytest_k8sha.results.html import banners, user_tests
from pytest_k8sha.results.html.availability import section
from pytest_k8sha.results.html.fleet import fleet
from pytest_k8sha.results.html.problem_chart import chart
from pytest_k8sha.results.html.rendering import TEMPLATES, document, inline, template
from pytest_k8sha.results.html.tables import Drawn, Shown, drawn
from pytest_k8sha.results.html.todo_view import todo_view
from pytest_k8sha.results.html.usage import usages
from pytest_k8sha.results.labels import TEXT_LIMIT, cut
from pytest_k8sha.results.model import (
    WORST_FIRST,
    Group,
    ReportModel,
    Result,
    together,
)
from pytest_k8sha.results.not_checked import prerequisites, skipped
from pytest_k8sha.results.not_checked.reasons import by_reason
from pytest_k8sha.results.problems import Problem, problems, todo_list
from pytest_k8sha.results.problems.affected import affected_names
from pytest_k8sha.results.problems.problem_headline import problem_headline
from pytest_k8sha.results.recovery.standby import standby_answers
from pytest_k8sha.results.recovery.table import recovery_table
from pytest_k8sha.results.rehearsals import answer, heat_map

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.results.exceptions import Exceptions
    from pytest_k8sha.results.tracking.compare import Comparison


SUBJECTS_OPEN = 20
"""The number of subjects shown for a result. Further ones are collapsed."""
SUBJECTS_FOLDED = 200
"""The maximum number of collapsed subjects. The rest are only counted."""
BLOCKS_WHOLE = 40
"""The number of failed results per check that are shown in full. Further ones get one line each."""
DIAGNOSTICS_LIMIT = 6_000
"""The most characters of one section of diagnostics."""
FAILURE_BUDGET = 3_000_000
"""The total characters for failures that are shown in full. A long to-do list takes a part of them."""
MATRIX_ROWS = 1_500
"""Beyond this many rows, the matrix omits the checks that passed everywhere; beyond four times as many, all."""
MATRIX_CLUSTERS = 30
"""With more clusters than this, the matrix has a column for each verdict, which counts the clusters."""
PASSED_FOLD = 60
"""With more checks than this, the matrix collapses those that passed on all clusters."""

_SLUG = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,60}")


@dataclass
class Block:
    """One failed result: the findings shown, those folded, and how many are in the record only."""

    result: Result
    shown: list[Finding]
    folded: list[Finding]
    omitted: int
    diagnostics: list[tuple[str, str]]
    rule: str = ""
    """The rule that all findings violate, shown once. Empty if it is the check's title."""
    remedy: str = ""
    ids: dict[Finding, str] = field(default_factory=dict)
    """The ids of the findings, for `k8sha accept`."""


@dataclass
class Failure:
    """One check with its failed results."""

    group: Group
    anchor: str
    blocks: list[Block] = field(default_factory=list)
    """The results that are shown in full."""
    rest: list[Result] = field(default_factory=list)
    """The results that get one line each."""

    @property
    def clusters(self) -> list[str]:
        return sorted({result.cluster for result in self.group.of(Verdict.FAILED)})


@dataclass
class Cell:
    """One cell of the matrix. ``count`` is the number of results behind it."""

    verdict: Verdict | None
    count: int
    note: str


@dataclass
class Row:
    """One check in the matrix, with a cell for each cluster."""

    group: Group
    anchor: str
    cells: list[Cell]


@dataclass
class Matrix:
    """The table of verdicts by check and cluster, with its rows by suite. ``omitted`` counts the rows beyond
    `MATRIX_ROWS`.
    """

    open: dict[str, list[Row]]
    folded: dict[str, list[Row]]
    omitted: int
    by_verdict: bool = False
    """Whether its columns are verdicts instead of clusters."""


def render(
    model: ReportModel, comparison: Comparison | None = None, exceptions: Exceptions | None = None
) -> str:
    """Returns the page as HTML, optionally with the changes since an earlier report and the accepted findings."""
    return "".join(render_parts(model, comparison, exceptions))


def render_parts(
    model: ReportModel, comparison: Comparison | None, exceptions: Exceptions | None
) -> Iterator[str]:
    """Returns the page of `render` in parts, so that the page of a fleet need not be in memory at once."""
    from markupsafe import Markup

    anchors = _anchors(model.groups)
    todo = todo_view(model, anchors)
    failures, brief = _failures(model, anchors, FAILURE_BUDGET - len(todo.data) * 2 // 5)
    checks = {group.name: group.newest for group in model.groups}
    passed = [group for group in model.groups if group.of(Verdict.PASSED)]
    maps = {
        name: graph
        for name, graph in model.dependencies.items()
        if graph.edges or graph.gaps or graph.unresolved
    }
    tables = drawn(model.results)
    tests, other_results = user_tests.split(model.results)

    style = "".join(path.read_text("utf-8") for path in sorted(TEMPLATES.glob("*.css")))
    script = (TEMPLATES / "page.js").read_text("utf-8")
    return template("report.html.j2").generate(
        _overview(model, comparison, todo.ranked, exceptions),
        **inline("style", style),
        **inline("script", script),
        todo=todo,
        problem_data=Markup(todo.data),  # noqa: S704 - JSON without "<"
        chart=chart(todo.open),
        checks=checks,
        failures=failures,
        brief=brief,
        matrix=_matrix(model, anchors),
        passed=passed,
        inconclusive=model.with_verdict(Verdict.INCONCLUSIVE),
        skipped=skipped.results(model),
        tables=tables,
        searches=_search_tables(tables),
        tests=tests,
        further_tests=sum(map(user_tests.is_user_test, other_results)),
        has_checks=any(result.check for result in model.results),
        availability=section(other_results, shown_elsewhere=[test.result for test in tests]),
        exceptions=exceptions,
        anchor_of=anchors.get,
        answers=answer.answers(model),
        is_whatif=answer.is_whole_run(model),
        heat_map=heat_map,
        maps=maps,
        usages=usages(model.results),
        made=clock.wall(),
    )


def _search_tables(tables: Iterable[Shown]) -> list[tuple[Result, Drawn]]:
    """Returns each fault search with the table of its calls."""
    found = []
    for shown in tables:
        if searches.has_table(shown.result):
            by_name = {table.name: table for table in shown.tables}
            found.append((shown.result, by_name[searches.TABLE]))
    return found


def _overview(
    model: ReportModel,
    comparison: Comparison | None,
    every: list[Problem],
    exceptions: Exceptions | None = None,
) -> dict[str, Any]:
    """Returns the template variables that the page and the printable summary share."""
    answers = report_answers(model)
    is_healthy = bool(answers) and is_nothing_broken(model, every)
    members = fleet(model.results)
    return {
        "model": model,
        "fleet": members,
        "banners": [
            *banners.about_record(model),
            *banners.about_results(model, members, exceptions),
        ],
        "run_answers": answers,
        "nothing_broken": answers_text.NOTHING_BROKEN if is_healthy else "",
        "affected_names": affected_names,
        "headline": problem_headline(model, every),
        "not_checked": prerequisites.summary(model),
        "comparison": comparison,
        "standbys": standby_answers(model),
        "recovery": recovery_table(model),
        "unjudged_critical": labels.unjudged_critical(model),
        "not_evaluated": by_reason(model.with_verdict(Verdict.NOT_EVALUATED)),
    }


def render_summary(model: ReportModel, comparison: Comparison | None = None) -> str:
    """Returns the printable summary: the outcome, the to-do list, the totals and the failed checks."""
    run_ids = [run.id for run in model.current_runs]
    runs = labels.listed(run_ids, 2) if run_ids else "unknown"
    critical = [group for group in model.open_failures if group.severity == "critical"]
    other = [group for group in model.open_failures if group.severity != "critical"]
    every = problems(model)
    unaccepted = [problem for problem in every if not problem.accepted]
    return document(
        template("print/summary.html.j2"),
        f"k8sha report · run {runs}",
        **_overview(model, comparison, every),
        todo=todo_list(problem for problem in unaccepted if not problem.suggestion),
        suggestions=todo_list(problem for problem in unaccepted if problem.suggestion),
        critical=critical,
        other=other,
        skipped=skipped.lines(model, 8),
    )


def _anchors(groups: Iterable[Group]) -> dict[str, str]:
    """Returns an HTML anchor for each check: its id if that is a valid anchor, or else a number."""
    return {
        group.name: f"check-{group.name}" if _SLUG.fullmatch(group.name) else f"test-{n}"
        for n, group in enumerate(groups, start=1)
    }


def _failures(
    model: ReportModel, anchors: dict[str, str], budget: int
) -> tuple[list[Failure], list[Failure]]:
    """Returns the failures shown in full, and those beyond the budget that get one line each. Worst first."""
    full: list[Failure] = []
    brief: list[Failure] = []
    foreign = foreign_clusters(model)
    for group in model.failures:
        failure = Failure(group, anchors[group.name])
        failed = sorted(
            group.of(Verdict.FAILED), key=lambda result: (-result.failed_subjects, result.cluster)
        )
        budget -= 2_500
        if budget <= 0:
            failure.rest = failed
            brief.append(failure)
            continue

        for result in failed:
            if len(failure.blocks) < BLOCKS_WHOLE and budget > 0:
                block, cost = _block(result, budget)
                offending = of_result(result, foreign=result.cluster in foreign)
                block.ids = {
                    f: o.id for f, o in zip([*block.shown, *block.folded], offending, strict=False)
                }
                failure.blocks.append(block)
                budget -= cost
            else:
                failure.rest.append(result)
        full.append(failure)
    return full, brief


def _block(result: Result, budget: int) -> tuple[Block, int]:
    """Returns the block of a failed result with as many findings as the budget allows, and its estimated characters."""
    broken = result.with_verdict(Verdict.FAILED)
    cost = 700
    shown_count = 0
    for finding in broken[: SUBJECTS_OPEN + SUBJECTS_FOLDED]:
        parts = (finding.subject, finding.seen, finding.rule, finding.replay or finding.remedy)
        cost += 150 + sum(min(len(part), TEXT_LIMIT) for part in parts)
        if cost > budget and shown_count:  # the first finding is always shown
            break
        shown_count += 1

    diagnostics = _diagnostics(result.diagnostics) if cost < budget else []
    cost += sum(len(name) + len(text) for name, text in diagnostics)
    shown = broken[: min(shown_count, SUBJECTS_OPEN)]
    folded = broken[len(shown) : shown_count]
    omitted = max(result.failed_subjects if broken else 0, len(broken)) - shown_count
    rule = _common(broken[:shown_count], "rule", result.title)
    remedy = _common(broken[:shown_count], "remedy", result.remedy)
    return Block(result, shown, folded, omitted, diagnostics, rule, remedy), cost


def _common(findings: list[Finding], name: str, own_text: str) -> str:
    """Returns the text that all findings share, unless it equals the check's own text."""
    texts = {getattr(finding, name) for finding in findings}
    text = texts.pop() if len(texts) == 1 else ""
    return "" if text == own_text else str(text)


def _diagnostics(data: dict[str, Any]) -> list[tuple[str, str]]:
    """Returns a section for each name. Lists of lines are joined, and other non-text values become JSON."""
    sections = []
    for name, value in data.items():
        if isinstance(value, str):
            text = value
        elif isinstance(value, list) and all(isinstance(line, str) for line in value):
            text = "\n".join(value)
        else:
            text = json.dumps(value, indent=2, ensure_ascii=False)

        if text:
            sections.append((name, cut(text, DIAGNOSTICS_LIMIT)))
    return sections


def _matrix(model: ReportModel, anchors: dict[str, str]) -> Matrix:
    """Returns a row for each check, with a cell for each cluster."""
    matrix = Matrix({}, {}, 0, by_verdict=len(model.shown_clusters) > MATRIX_CLUSTERS)
    fold = len(model.groups) > PASSED_FOLD
    for count, group in enumerate(model.groups, 1):
        all_passed = all(result.verdict is Verdict.PASSED for result in group.results)
        if count > MATRIX_ROWS and (all_passed or count > 4 * MATRIX_ROWS):
            matrix.omitted += 1
            continue

        cells = _cells_by_verdict(group) if matrix.by_verdict else _cells(group, model)
        rows = matrix.folded if all_passed and fold else matrix.open
        rows.setdefault(group.suite, []).append(Row(group, anchors[group.name], cells))
    return matrix


def _cells(group: Group, model: ReportModel) -> list[Cell]:
    """Returns the cell of a check for each cluster that the page shows."""
    if len(model.shown_clusters) == 1:
        return [_cell(group.results)]
    return [_cell(group.by_cluster.get(cluster.name, [])) for cluster in model.shown_clusters]


def _cells_by_verdict(group: Group) -> list[Cell]:
    """Returns a cell for each verdict, with the clusters on which the check has it."""
    clusters = grouped((together(results), name) for name, results in group.by_cluster.items())

    cells = []
    for verdict in WORST_FIRST:
        names = clusters.get(verdict)
        if names:
            cells.append(Cell(verdict, len(names), labels.listed(names, 3)))
        else:
            cells.append(Cell(None, 0, ""))
    return cells


def _cell(results: list[Result]) -> Cell:
    """Returns the cell for the results of one check on one cluster: their combined verdict, and a short note."""
    if not results:
        return Cell(None, 0, "")

    verdict = together(results)
    matching = [result for result in results if result.verdict == verdict]
    if verdict is not Verdict.FAILED:
        note = f"{len(matching)} of {len(results)}" if len(results) > 1 else ""
    elif all(result.accepted for result in matching):
        note = "accepted"
    else:
        note = plural(sum(result.failed_subjects for result in matching), "finding")

    if verdict is not Verdict.NOT_EVALUATED and any(result.on_copy for result in matching):
        note = f"{note} on a copy".strip()

    return Cell(verdict, len(results), note)
