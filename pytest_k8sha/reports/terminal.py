"""The result of a run on one terminal screen: the outcome, the top problems with their fixes, and what is missing."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line
from pytest_k8sha.reports import copies, fix_text, gaps, missing_rights, summary
from pytest_k8sha.reports.dependencies.text import POSSIBLE
from pytest_k8sha.reports.fix_plan import Target, can_be_printed
from pytest_k8sha.reports.labels import headline, judged, listed, plural
from pytest_k8sha.reports.problems import TodoItem, problems, todo_list
from pytest_k8sha.reports.screen import Part, cut, fit, rows, wrap
from pytest_k8sha.reports.threshold import is_open
from pytest_k8sha.reports.totals import Totals
from pytest_k8sha.reports.whatif import answer, answer_text

if TYPE_CHECKING:
    from pytest_k8sha.reports.exceptions import Exceptions
    from pytest_k8sha.reports.model import ReportModel, Result

ROWS = 45
"""The most rows that the result takes on a terminal with 100 columns."""
DEFAULT_RUN = Path("k8sha-out")
ENTRIES = 10
"""The most entries of the to-do list that are shown."""
CLUSTERS = 3
ADD_ONS = 8
OUTAGES = 20
COMMAND_ROWS = 3
"""A fix whose commands take more rows is not printed."""

# The order in which the parts get their rows.
_ESSENTIAL, _TITLES, _TOP_FIXES, _EXPLANATIONS, _OTHER_FIXES, _EXTRAS = range(6)
_INDENT = "    "
_PATCHES = {
    Verdict.PASSED: "rehearsed",
    Verdict.INCONCLUSIVE: "partly rehearsed",
    Verdict.NOT_EVALUATED: "not rehearsed",
    Verdict.FAILED: "withheld",
}
_UNREHEARSED = {"not-ready", "job-not-retried", "no-controller", "autoscaler-blocked"}
"""The codes of pods that a rehearsal skips although they need attention."""


def arguments_for(records: Iterable[Path], options: Iterable[str] = ()) -> str:
    """Returns the arguments that make `k8sha findings`, `explain` and `fix` read these records, with a leading space.
    ``options`` are further arguments, such as a filter."""
    paths = []
    for record in records:
        is_only_record = record.is_file() and list(record.parent.glob("record*.jsonl")) == [record]
        paths.append(_short(record.parent if is_only_record else record))

    arguments = [] if paths == [str(DEFAULT_RUN)] else [f"--record={path}" for path in paths]
    text = commands.join([*arguments, *options])
    return f" {text if len(text) <= 100 and can_be_printed(text) else '--record=RUN'}".rstrip()


def _short(path: Path) -> str:
    absolute = Path(os.path.abspath(path))  # noqa: PTH100 - symbolic links are not resolved
    return str(
        absolute.relative_to(Path.cwd()) if absolute.is_relative_to(Path.cwd()) else absolute
    )


def reference(item: TodoItem) -> str:
    """Returns the id of an entry for a command line. A cause that is not a plain name is replaced by a problem id."""
    name = item.id or item.cause
    if re.fullmatch(r"\w[\w.-]{0,69}", name, re.ASCII):
        return name
    return item.problems[0].id


@dataclass(frozen=True)
class Overview:
    """What the terminal shows about a run. ``arguments`` (see `arguments_for`) is added to each suggested command.
    ``closing`` are the caller's last lines, such as the reason for the exit code and the path of the report."""

    model: ReportModel
    earlier: ReportModel | None = None
    exceptions: Exceptions | None = None
    arguments: str = ""
    closing: Sequence[str] = ()

    def lines(self, limit: int = ROWS) -> list[str]:
        """Returns lines that take at most ``limit`` rows of 100 columns. A command is never shortened or split."""
        closing = [
            Part([(_ESSENTIAL - 1, [cut(line, 2)]), (_EXPLANATIONS, [cut(line, 4)])])
            for line in self.closing
        ]
        is_whatif = answer.is_whole_run(self.model)  # its list has the inconclusive findings
        caveats = self.caveats(inconclusive_rows=1 if is_whatif else 3)
        rest = [
            *self._outages(),
            *caveats,
            *self._changes(),
            *self._exceptions(),
            *self._notes(),
            *closing,
        ]
        gap = [Part([(_EXPLANATIONS, [""])])] if rest else []
        if is_whatif:
            return fit([_status(f"{headline(self.model).text}."), *self._answers(), *rest], limit)

        items = todo_list(problems(self.model))
        shown = [item for item in items if not item.add_on][:ENTRIES]
        while True:  # the footer counts the entries that do not fit
            entries = self._entries(shown)
            lines = fit(
                [*self._outcome(items), *entries, *self._footer(items, shown), *gap, *rest], limit
            )
            if len(shown) <= 1 or any(line.startswith(f"{len(shown):>2}. ") for line in lines):
                return lines
            shown.pop()

    def details(self) -> list[str]:
        """Returns the same in full, for ``--details``."""
        everything = len(self.model.results) + 1_000_000
        text = [*summary.changes(self.model, self.earlier, everything)] if self.earlier else []
        text += summary.accepted(self.exceptions, everything) if self.exceptions else []
        outcome = [f"{headline(self.model).text}."]
        outcome += [
            f"{cluster.label}: {summary.verdicts(cluster)}" for cluster in self.model.clusters
        ]
        items = todo_list(problems(self.model))
        parts = [*self._entries(items), *self._footer(items, items)]
        entries = [line for part in parts for line in part.versions[-1][1]]
        rest = map(one_line, [*text, *self._leftovers(), *self.closing])
        outcome += filter(None, [copies.notice(self.model)])
        answers = [
            line
            for part in answer_text.parts(self.model, _ESSENTIAL, self.arguments)
            for line in part.versions[-1][1]
        ]
        return [
            *map(one_line, outcome),
            *answers,
            *entries,
            "",
            *outages(self.model),
            *gaps.details(self.model),
            *rest,
        ]

    def _outages(self) -> Iterator[Part]:
        lines = outages(self.model)
        versions = []
        for priority, count in ((_TITLES, 1), (_OTHER_FIXES, OUTAGES)):
            rest = (
                [f"  and {len(lines) - count - 1:,} more in the report"]
                if lines[count + 2 :]
                else lines[count + 1 :]
            )
            versions.append((priority, [*lines[: count + 1], *rest]))

        yield Part(versions if lines else [])

    def _answers(self) -> Iterator[Part]:
        yield from answer_text.parts(self.model, _TOP_FIXES, self.arguments)
        yield Part([(_EXPLANATIONS, [""])])
        if self.model.open_failures:
            yield Part([(_ESSENTIAL, [f"problems and remedies: k8sha findings{self.arguments}"])])

    def _outcome(self, items: Sequence[TodoItem]) -> Iterator[Part]:
        """With one cluster, the number of problems is the only count."""
        count = plural(sum(len(item.problems) for item in items), "problem")
        with_name = [cluster for cluster in self.model.clusters if cluster.name]
        if items and len(with_name) == 1:
            yield _status(f"{with_name[0].label}: {count}, most urgent first")
            return

        yield _status(f"{headline(self.model).text}.")
        # Checks across clusters get a line only if they need attention.
        clusters = [
            c for c in self.model.clusters if c.name or c.totals.failed or c.totals.inconclusive
        ]
        if len(clusters) > CLUSTERS:
            clusters.sort(
                key=lambda cluster: (-cluster.totals.failed, -cluster.totals.inconclusive)
            )

        shown = clusters if len(clusters) <= CLUSTERS else clusters[: CLUSTERS - 1]
        lines = [
            cut(cluster.label, 1, f": {judged(cluster.totals, cluster.unjudged)}")
            for cluster in shown
        ]
        rest = clusters[len(shown) :]
        if rest:
            totals = Totals.of(result for cluster in rest for result in cluster.results)
            lines.append(
                f"{len(rest)} other clusters: {judged(totals, sum(cluster.unjudged for cluster in rest))}"
            )

        yield Part([(_EXPLANATIONS, lines)])
        if items:
            heading = f"{count}, most urgent first:"
            yield Part([(_ESSENTIAL, [heading]), (_EXPLANATIONS, ["", heading])])

    def _entries(self, items: Sequence[TodoItem]) -> list[Part]:
        parts: list[Part] = []
        for number, item in enumerate(items, 1):
            starts_group = number == 1 or items[number - 2].heading != item.heading
            heading = [item.heading.upper()] if starts_group else []
            parts.append(self._entry(number, item, heading, parts[-1] if parts else None))
        return parts

    def _footer(self, items: Sequence[TodoItem], shown: Sequence[TodoItem]) -> Iterator[Part]:
        """Counts the problems that have no numbered entry, and gives the commands that list them."""
        if not items:
            return

        add_ons = [
            f"{item.add_on} ({len(item.problems):,})"
            for item in items
            if item.add_on and item not in shown
        ]
        if add_ons:
            text = f"add-ons with minor problems: {listed(add_ons, ADD_ONS)}"
            yield Part([(_TITLES, [cut(text, 1)]), (_TOP_FIXES, [cut(text, 2)])])
        if any(problem.dependents for item in shown if not item.minor for problem in item.problems):
            yield Part([(_TITLES, [POSSIBLE])])

        hidden = Counter(
            problem.minor for item in items if item not in shown for problem in item.problems
        )
        counts = [
            f"{hidden[minor]:,} {kind}"
            for minor, kind in ((False, "urgent"), (True, "minor"))
            if hidden[minor]
        ]
        label = f"not listed: {' and '.join(counts)}; all problems" if counts else "details"
        yield Part([(_ESSENTIAL, [f"{label}: k8sha findings{self.arguments}"])])
        if any(problem.fix for item in items for problem in item.problems):
            yield Part([(_TOP_FIXES, [f"patches{_rehearsals(items)}: k8sha fix{self.arguments}"])])

    def _entry(
        self, number: int, item: TodoItem, heading: list[str], previous: Part | None
    ) -> Part:
        title = item.title
        label = f" [{reference(item)}]"
        if sum(bool(cluster.name) for cluster in self.model.clusters) > 1:
            names = list(
                dict.fromkeys(problem.cluster for problem in item.problems if problem.cluster)
            )
            title = f"{listed(names, 2)}: {title}" if names else title

        short = [*heading, *wrap(title, f"{number:>2}. ", limit=1, suffix=label)]
        start = [*heading, *wrap(title, f"{number:>2}. ", limit=3, suffix=label)]
        finding = item.problems[0].findings[0]
        observed = ": ".join(filter(None, [finding.subject, finding.seen]))
        evidence = wrap(f"{finding.check}: {observed}", _INDENT, limit=3)
        fix = self._fix(item)
        titles = _TITLES
        fixes = _TOP_FIXES if number <= 3 else _OTHER_FIXES
        if item.minor and number > 3:
            titles = _OTHER_FIXES

        versions = [(_ESSENTIAL, short)] if number == 1 else []
        versions += [(titles, start), (fixes, [*start, *fix]), (_EXTRAS, [*start, *evidence, *fix])]
        return Part(versions, previous)

    def _fix(self, item: TodoItem) -> list[str]:
        """Returns the commands for the first problem of an entry if they are short, and otherwise its remedy."""
        fix_command = commands.command("k8sha fix {}", reference(item)) + self.arguments
        problem = item.problems[0]
        count = len(item.problems)
        warnings = fix_text.warnings(problem.fix) if problem.fix else []
        if problem.fix and problem.rehearsal.verdict is not Verdict.NOT_EVALUATED:
            patches = sum(
                p.fix is not None and p.rehearsal.verdict is not Verdict.NOT_EVALUATED
                for p in item.problems
            )
            scope = f" for {patches} of {count}" * (patches < count)
            is_alike = all(p.rehearsal == problem.rehearsal for p in item.problems if p.fix)
            result = problem.rehearsal if is_alike else f"the first was {problem.rehearsal}"
            label = (
                "partial patch"
                if fix_text.unresolved(problem)
                else "patch"
                if patches == 1
                else "patches"
            )
            return wrap(f"{label}{scope}: `{fix_command}`, {result}", _INDENT, limit=2)

        if problem.fix and not (warnings and count > 1):
            target = Target.of(self.model, problem.cluster)
            if warnings:
                text = f"fix: {problem.fix.summary} {warnings[0]}."
                return wrap(text, _INDENT, limit=3, suffix=f" Patch: {fix_command}")

            shown_commands = [_INDENT + target.command(change) for change in problem.fix.changes]
            scope = (
                ("partial " if fix_text.unresolved(problem) else "")
                + "fix"
                + f" for 1 of {count}" * (count > 1)
            )
            text = f"{scope} on {problem.cluster or 'no specific cluster'}: {problem.fix.summary}"
            description = wrap(text, _INDENT, suffix=f" All: {fix_command}" if count > 1 else "")
            is_printable = rows(shown_commands) <= COMMAND_ROWS and all(
                map(can_be_printed, shown_commands)
            )
            # The summary states the side effects, so a command is shown only with all of it.
            if is_printable and len(description) <= 3:
                return [*description, *shown_commands]
        if not (item.remedy or problem.remedy):
            return []

        text = (
            f"fix: {item.remedy}" if item.remedy else f"fix for {problem.object}: {problem.remedy}"
        )
        if any(problem.fix for problem in item.problems):
            return wrap(text, _INDENT, limit=2, suffix=f" (patch: {fix_command})")

        explain = f" ({commands.command('k8sha explain {}', reference(item))}{self.arguments})"
        return wrap(text, _INDENT, limit=2, if_cut=explain)

    def caveats(self, inconclusive_rows: int = 3) -> Iterator[Part]:
        """Yields what the list of problems cannot show: what was not checked, and what was left behind."""
        model = self.model
        if model.filter_notice:
            yield _status(model.filter_notice)

        notice = copies.notice(model)
        if notice:
            yield _status(notice)

        incomplete = [f"{name}: {m.gap_text}" for name, m in model.dependencies.items() if m.gaps]
        if incomplete:
            yield _status(f"incomplete dependency map of {listed(incomplete, 2)}")

        reasons = gaps.unreliable(model)
        if reasons:
            yield _status(f"warning: {'; '.join(sorted(reasons, key=len))}", 3)

        unusable = [cluster for cluster in model.clusters if cluster.problem]
        if unusable:
            names = listed([cluster.label for cluster in unusable])
            count = plural(sum(cluster.unjudged for cluster in unusable), "check")
            yield _status(f"could not use {names} ({count} not run): {unusable[0].problem}", 3)

        open_results = [result for result in model.results if is_open(result)]
        stopped = [r for r in open_results if r.check.startswith("AVL-WIF-") and not r.findings]
        if stopped:
            yield _status(f"losses and drains were not rehearsed: {stopped[0].reason}", 3)
            open_results = [result for result in open_results if result not in stopped]

        rights = missing_rights.lines(model)[1:]
        if rights:
            rest = f"and {len(rights) - 1} more; " if rights[1:] else ""
            yield _status(
                f"missing permission: {rights[0]}", suffix=f" ({rest}`k8sha rbac` prints the role)"
            )

        inconclusive = [
            result for result in open_results if not missing_rights.missing_right(result)
        ]
        if inconclusive:
            first, *further = inconclusive
            where = f" on {first.cluster}" if first.cluster else ""
            subject = f"{first.name}{where}" + (f" (and {len(further):,} more)" if further else "")
            yield _status(
                f"inconclusive: {subject}: {missing_rights.open_question(first)}", inconclusive_rows
            )

        for number, (reason, results) in enumerate(summary.by_reason(self._expected())[:5]):
            names = listed(list(dict.fromkeys(result.name for result in results)), 2)
            text = f"not evaluated: {names}: {reason}"
            yield _status(text, 3) if number == 0 else Part([(_EXPLANATIONS, [cut(text, 3)])])

        skipped = (f for r in model.results if r.check.startswith("AVL-WIF-") for f in r.findings)
        unknown = {
            f.subject: f
            for f in skipped
            if f.verdict is Verdict.NOT_EVALUATED and f.code in _UNREHEARSED
        }
        if unknown and not answer.is_whole_run(model):
            subject, finding = next(iter(unknown.items()))
            count = f" (and {len(unknown) - 1:,} more)" * (len(unknown) > 1)
            yield _status(f"not rehearsed: {subject}{count}: {finding.seen}")

        counts = gaps.counts(model)
        if counts:
            yield Part(
                [(_ESSENTIAL, [f"{counts}: k8sha findings --not-evaluated{self.arguments}"])]
            )

        leftovers = self._leftovers()
        if leftovers:
            rest = (
                f" (and {len(leftovers) - 1} more: see the report, or k8sha recover)"
                if leftovers[1:]
                else ""
            )
            yield _status(leftovers[0], 3, suffix=rest)

    def _expected(self) -> list[Result]:
        """Returns the results that were not evaluated although the user expects a verdict: all if nothing was
        evaluated, else the tests that were selected by id, and the user's ordinary tests."""
        results = self.model.with_verdict(Verdict.NOT_EVALUATED)
        if not self.model.totals.rated:
            return results

        arguments = [
            argument
            for run in self.model.runs
            for argument in run.argv
            if not argument.startswith("-")
        ]
        selected = {_test_name(argument) for argument in arguments}
        return [
            result
            for result in results
            if not result.check or _test_name(result.nodeid) in selected - {""}
        ]

    def _leftovers(self) -> list[str]:
        return [
            f"left behind: {item.what}{f' on {item.cluster}' if item.cluster else ''}: {item.problem}; "
            f"remedy: {item.remedy}"
            for item in self.model.teardowns
        ]

    def _changes(self) -> Iterator[Part]:
        if self.earlier is None:
            return

        from pytest_k8sha.reports.compare import compare

        comparison = compare(self.model, self.earlier)
        new = comparison.findings_new
        counts = [
            f"{plural(len(new), 'finding')} new",
            f"{len(comparison.findings_gone):,} resolved",
        ]
        for count, name in (
            (len(comparison.worse), "verdict"),
            (len(comparison.figures_worse), "measurement"),
        ):
            counts += [f"{plural(count, name)} worse"] if count else []

        text = f"since the earlier run: {', '.join(counts)}"
        yield _status(text, suffix=" (the report lists them)" if new or comparison.worse else "")
        doubts = (
            [f"{listed(comparison.replaced)}: not the same cluster as before"]
            if comparison.replaced
            else []
        )
        if not comparison.trusted:
            doubts.insert(
                0,
                "the earlier record was changed or is incomplete, so the comparison is unreliable",
            )
        if doubts:
            yield _status("; ".join(doubts))

        examples = [
            f"new: {finding.check}: {finding.subject}: {finding.seen}" for finding in new[:3]
        ]
        examples += [
            f"worse: {m.name} of {m.subject}: {m.was}, now {m.is_now}"
            for m in comparison.figures_worse[:2]
        ]
        for number, example in enumerate(examples):
            yield Part([(_EXPLANATIONS if number == 0 else _EXTRAS, [cut(example, 1)])])

    def _exceptions(self) -> Iterator[Part]:
        if self.exceptions:
            first, *rest = summary.accepted(self.exceptions, 2)
            yield _status(first)
            yield from (Part([(_EXTRAS, [cut(line, 2)])]) for line in rest)

    def _notes(self) -> Iterator[Part]:
        notes = [note for note in self.model.notes if note != self.model.filter_notice]
        if notes:
            rest = f" (and {len(notes) - 1} more in the report)" if notes[1:] else ""
            yield _status(f"note: {notes[0]}", 4, suffix=rest)


def outages(model: ReportModel) -> list[str]:
    """Returns a heading and a line for each measured outage, the longest first. Returns nothing if there is none."""
    is_fleet = _is_fleet(model)
    lines = []
    for result in model.results:
        cluster = result.cluster if is_fleet else ""
        for measure in result.measures:
            if not measure.outage:
                continue

            lo = _seconds(measure.lo or 0)
            hi = _seconds(measure.value)
            duration = f"{lo:.1f} to {hi:.1f} s" if hi < inf else f"{lo:.1f} s or more"
            where = " ".join(filter(None, [cluster, result.check, measure.label]))
            lines.append((-hi, "  " + cut(f"{duration}: {where}", 2)))

    if not lines:
        return []
    return ["measured outages, longest first:", *(line for _, line in sorted(lines))]


def _seconds(bound: float | str) -> float:
    """A bound that is not a number counts as infinite."""
    return inf if isinstance(bound, str) else bound


def _is_fleet(model: ReportModel) -> bool:
    return sum(bool(cluster.name) for cluster in model.clusters) > 1


def _rehearsals(items: Sequence[TodoItem]) -> str:
    """Says how many patches were rehearsed and withheld."""
    counts = Counter(
        p.rehearsal.verdict for item in items for p in item.problems if p.fix or p.rehearsal.text
    )
    labels = [
        f"{counts[key]:,} " * (len(counts) > 1) + text
        for key, text in _PATCHES.items()
        if counts[key]
    ]
    return f" ({', '.join(labels)})"


def _status(text: str, limit: int = 2, *, suffix: str = "") -> Part:
    """Returns a line that always gets one row, and up to ``limit`` if there is room."""
    return Part([(_ESSENTIAL, [cut(text, 1, suffix)]), (_EXPLANATIONS, [cut(text, limit, suffix)])])


def _test_name(nodeid: str) -> str:
    return nodeid.partition("::")[2].partition("[")[0]
