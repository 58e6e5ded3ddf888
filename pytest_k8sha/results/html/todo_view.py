"""The to-do list as the page shows it.

The first problems of each entry are HTML, which needs no script. All problems are also in one JSON document, from which
the page's script searches, filters and displays them. Both are made from the same `Paragraph` tuples.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.results.fixes import fix_text
from pytest_k8sha.results.fixes.fix_plan import Target
from pytest_k8sha.results.labels import TEXT_LIMIT, cut
from pytest_k8sha.results.model import ReportModel, severity_rank
from pytest_k8sha.results.problems import (
    Consequence,
    Problem,
    TodoItem,
    details,
    first_entries,
    problems,
)
from pytest_k8sha.results.problems.details import Paragraph
from pytest_k8sha.results.problems.grouping import todo_items

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Change

ENTRIES = 60
"""The number of entries that the page lists. The problems of the others share one entry."""
TOP = 10
"""The number of entries that the page opens with. The others follow the heat map."""
ROWS = 25
"""The number of problems per entry that are HTML, and that the script shows before it offers more."""
FINDINGS = 10
"""The number of findings that a problem lists."""
HTML_BUDGET = 600_000
"""The total characters of the problems that are HTML."""
INDEX_BUDGET = 4_000_000
"""The characters of the JSON document beyond which problems are only counted."""
DATA_BUDGET = 6_500_000
"""The characters of the JSON document beyond which problems have no details."""
PATCH_LIMIT = 20_000
"""A longer patch is left out, because a truncated one must not be applied."""


_NO_DETAILS = [
    Paragraph("text", "Details", "This page has no room for them. `k8sha explain ID` shows them.")
]


@dataclass
class Row:
    """One problem. ``label`` is the text of its closed row."""

    problem: Problem
    label: str
    parts: list[Paragraph] = field(default_factory=lambda: _NO_DETAILS)


@dataclass
class Entry:
    """One entry of the list. Without ``item``, it collects problems of several causes. ``shown`` rows are HTML."""

    anchor: str
    title: str
    rows: list[Row]
    item: TodoItem | None = None
    shown: int = 0

    @property
    def noun(self) -> str:
        """What its rows are called."""
        only_suggestions = all(row.problem.suggestion for row in self.rows)
        return "suggestion" if only_suggestions else "problem"

    @property
    def teams(self) -> list[str]:
        return sorted({row.problem.team for row in self.rows} - {""})

    @property
    def patches(self) -> int:
        return sum(row.problem.fix is not None for row in self.rows)


@dataclass
class TodoView:
    """The to-do list of the page.

    ``open`` are the problems that are not accepted, and ``suggestions`` the suggestions. ``omitted`` counts those that
    the page has no room for. ``entries`` are in the order of the page: `top`, then those of `folded`.
    """

    items: list[TodoItem]
    open: list[Problem]
    entries: list[Entry]
    data: str
    """JSON that is safe in a script element: it has no ``<``."""
    omitted: int
    suggestions: list[Problem] = field(default_factory=list)
    top: list[Entry] = field(default_factory=list)
    folded: dict[str, list[Entry]] = field(default_factory=dict)
    """The entries of further problems, of suggestions and of accepted problems, by the anchor of their section."""
    ranked: list[Problem] = field(default_factory=list)
    """All problems and suggestions, accepted or not, the most urgent first."""

    @property
    def patches(self) -> int:
        return sum(problem.fix is not None for problem in self.open)


class _Texts:
    """Stores each text once, because most remedies, teams and patches repeat. ``size`` estimates the JSON's length."""

    def __init__(self) -> None:
        self.positions: dict[str, int] = {}
        self.size = 0

    def add(self, *texts: str) -> list[int]:
        """Stores texts, and returns their positions in the document's list of texts."""
        for text in texts:
            if text not in self.positions:
                self.positions[text] = len(self.positions)
                # Each "<" is written as an escape sequence of six characters.
                self.size += len(json.dumps(text)) + 5 * text.count("<")

        self.size += 4 * len(texts)
        return [self.positions[text] for text in texts]


def todo_view(model: ReportModel, anchors: Mapping[str, str]) -> TodoView:
    """Builds the list. ``anchors`` has the HTML anchor of each check."""
    every = problems(model)
    items = todo_items(model)

    # The page opens with the same entries as the terminal.
    problem_items = [item for item in items if not item.suggestion]
    top_items = first_entries(problem_items, TOP)
    further_items = [item for item in problem_items if item not in top_items]
    problem_entries = _entries([*top_items, *further_items], "problems")
    suggestion_entries = _entries([item for item in items if item.suggestion], "suggestions")

    accepted = [problem for problem in every if problem.accepted]
    accepted_entries = []
    if accepted:
        accepted_entries.append(_mixed_entry("accepted-problems", "Accepted problems", accepted))

    entries = [*problem_entries, *suggestion_entries, *accepted_entries]
    clusters = {problem.cluster for problem in every}
    targets = {name: Target.of(model, name) for name in clusters}
    data, omitted = _fill(entries, anchors, targets)

    unaccepted = [problem for problem in every if not problem.accepted]
    return TodoView(
        items,
        [problem for problem in unaccepted if not problem.suggestion],
        entries,
        data,
        omitted,
        suggestions=[problem for problem in unaccepted if problem.suggestion],
        ranked=every,
        top=problem_entries[:TOP],
        folded={
            "more-problems": problem_entries[TOP:],
            "suggestions": suggestion_entries,
            "accepted-list": accepted_entries,
        },
    )


def _entries(items: list[TodoItem], kind: str) -> list[Entry]:
    """Returns an entry for each of the first `ENTRIES` items, and one for all others."""
    entries = [_entry(item) for item in items[:ENTRIES]]
    further = [problem for item in items[ENTRIES:] for problem in item.problems]
    if further:
        title = f"{kind.capitalize()} with further causes"
        entries.append(_mixed_entry(f"further-{kind}", title, further))
    return entries


def _entry(item: TodoItem) -> Entry:
    rows = []
    for problem in item.problems:
        # The title of an entry states the cause, except that of an add-on, whose problems have different ones.
        label = problem.object if problem.object and not item.add_on else problem.title
        rows.append(Row(problem, cut(problem.call or label, 200)))
    return Entry(f"todo-{item.id}", item.title, rows, item)


def _mixed_entry(anchor: str, title: str, members: list[Problem]) -> Entry:
    rows = [Row(problem, cut(problem.title, 300)) for problem in members]
    return Entry(anchor, title, rows)


def _fill(
    entries: list[Entry], anchors: Mapping[str, str], targets: Mapping[str, Target]
) -> tuple[str, int]:
    """Gives the rows their details, and returns the JSON and the number of problems that are not in it.

    The first rows of all entries come before the later ones, so that one large entry cannot use up a budget.
    """
    rows = []
    for number, entry in enumerate(entries):
        rows += [(position, number, row) for position, row in enumerate(entry.rows)]
    rows.sort(key=lambda row: row[0] // ROWS)

    # First what the script needs to search and filter, for as many problems as fit.
    texts = _Texts()
    records: list[list[object]] = []
    checks = {}
    objects = {}
    for _, number, row in rows:
        if texts.size > INDEX_BUDGET:
            break
        records.append(_index_record(number, row, texts))
        if row.problem.parts:
            objects[row.problem.id] = [
                texts.add(part.team, part.namespace, part.id, part.object)
                for part in row.problem.parts
            ]
        for check in row.problem.checks:
            checks[check] = anchors[check]

    # Then their details.
    html_size = 0
    patches: dict[str, str] = {}
    paragraphs: dict[Paragraph, Paragraph] = {}
    for (position, number, row), record in zip(rows, records, strict=False):
        entry = entries[number]
        if texts.size < DATA_BUDGET:
            parts = _parts(row, entry, targets[row.problem.cluster], patches)
            # Most paragraphs repeat in a fleet, so each is kept once.
            row.parts = [paragraphs.setdefault(part, part) for part in parts]
        record.append([texts.add(*part) for part in row.parts])
        if position < ROWS and html_size < HTML_BUDGET:
            entry.shown += 1
            html_size += sum(150 + len(part.text) for part in row.parts)

    document = {
        "texts": list(texts.positions),
        "problems": records,
        "objects": objects,
        "checks": list(checks.items()),
        "consequences": {kind.value: [kind.name.lower(), kind.label] for kind in Consequence},
        "rows": ROWS,
    }
    data = json.dumps(document, separators=(",", ":")).replace("<", "\\u003c")
    return data, len(rows) - len(records)


def _index_record(entry_number: int, row: Row, texts: _Texts) -> list[object]:
    """Returns a problem as the list that ``page.js`` reads by position."""
    p = row.problem
    title = cut(p.title, 300)
    names = texts.add(p.id, title, row.label, p.team, p.namespace, p.cluster, p.cause, *p.checks)
    has_patch = int(p.fix is not None)
    return [entry_number, int(p.consequence), severity_rank(p.severity), has_patch, names]


def _parts(row: Row, entry: Entry, target: Target, patches: dict[str, str]) -> Iterator[Paragraph]:
    """Yields what the problem's entry does not say already. ``patches`` caches YAML, which is slow to write."""
    problem = row.problem
    item = entry.item
    if item and problem.title != item.title:
        yield Paragraph(
            "text", "Suggestion" if problem.suggestion else "Problem", cut(problem.title)
        )

    remedy = "" if item and problem.remedy == item.remedy else problem.remedy
    for paragraph in details.advice(problem, remedy):
        # Half of a command, or of the reason why there is no patch, would mislead.
        is_needed_whole = paragraph.text in {problem.replay, problem.no_fix_reason}
        yield _shortened(paragraph, PATCH_LIMIT if is_needed_whole else TEXT_LIMIT)

    yield from _patch_parts(problem, target, patches)

    # The finding of a fault search ends with the calls that had succeeded, so the usual limit is too short.
    limit = PATCH_LIMIT if problem.call else TEXT_LIMIT
    for paragraph in details.evidence(problem, FINDINGS):
        yield _shortened(paragraph, limit)


def _shortened(paragraph: Paragraph, limit: int) -> Paragraph:
    return paragraph._replace(text=cut(paragraph.text, limit), note=cut(paragraph.note))


def _patch_parts(problem: Problem, target: Target, patches: dict[str, str]) -> Iterator[Paragraph]:
    """Yields the patch of a problem: its summary, its rehearsal, its warnings, its commands and its YAML."""
    fix = problem.fix
    if not fix:
        return

    label = "Partial patch" if fix_text.unresolved(problem) else "Patch"
    yield Paragraph("text", label, cut(fix.summary))
    yield Paragraph("text", "Rehearsal", cut(f"The patch was {problem.rehearsal}."))
    for warning in fix_text.warnings(fix):
        yield Paragraph("warning", "Warning", cut(warning))

    script = "\n".join(map(target.command, fix.changes))
    if len(script) > PATCH_LIMIT:
        yield Paragraph(
            "text", "kubectl", "The patch is too long for this page. `k8sha fix` prints it."
        )
        return

    note = f"for cluster {problem.cluster}" if problem.cluster else ""
    yield Paragraph("code", "kubectl", script, note)
    for change in fix.changes:
        if change.body is not None:
            yield _yaml_part(change, patches)


def _yaml_part(change: Change, patches: dict[str, str]) -> Paragraph:
    key = repr(change if change.patch_field else change.body)
    if key not in patches:
        patches[key] = fix_text.as_kustomize(change) or fix_text.as_yaml(change)

    patch_type = "Kustomize" if change.patch_field else change.patch_type
    form = f"{patch_type} patch" if change.action == "patch" else "manifest"
    return Paragraph("code", "YAML", patches[key], f"{form} of the {cut(change.kind, 80)}")
