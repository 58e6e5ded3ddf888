"""The summary of verdicts at the end of the terminal output."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime.pytest_command import TODO_LIST_PLUGIN
from pytest_k8sha.core.text import one_line
from pytest_k8sha.plugin.output.objective_lines import objective_lines

if TYPE_CHECKING:
    from pytest_k8sha.plugin.recording.results import Results
    from pytest_k8sha.plugin.session import Session

WORST = 5
"""The most unusable clusters, and the most leftovers, that are listed."""
TABLE_ROWS = 12
_MARKUP = {
    Verdict.PASSED: {"green": True},
    Verdict.FAILED: {"red": True},
    Verdict.INCONCLUSIVE: {"yellow": True},
}


class Terminal:
    """The terminal summary. pytest shows failures and skips; this adds the verdicts that pytest does not know."""

    def __init__(self, session: Session, results: Results) -> None:
        self.session = session
        self.results = results

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        self._not_evaluated(terminalreporter)
        if (
            self.results.results
            or self.results.unusable
            or self.session.leftovers
            or self.results.problem
        ):
            self._totals(terminalreporter)

    def _not_evaluated(self, tr: Any) -> None:
        """Lists the checks that were not evaluated, like pytest's short summary."""
        reports = tr.getreports("not evaluated")
        if not reports or "s" not in tr.reportchars:
            return

        tr.write_sep("=", "not evaluated")
        for line in self._not_evaluated_lines(reports):
            tr.write_line(one_line(line))

    def _not_evaluated_lines(self, reports: Iterable[Any]) -> list[str]:
        """Returns one line for each reason, with the number of tests and the names of their checks."""
        absent = {result["nodeid"] for result in self.results.absent}
        absent_count = 0
        names_by_reason: dict[str, list[str]] = {}
        for report in reports:
            result = report.k8sha
            if result["nodeid"] in absent:
                absent_count += 1
            else:
                name = result["check"] or report.nodeid
                names_by_reason.setdefault(result["reason"], []).append(name)

        lines = []
        for reason, names in names_by_reason.items():
            listed = ", ".join(sorted(set(names)))
            lines.append(f"NOT EVALUATED [{len(names)}] {listed}: {reason}")
        if absent_count:
            lines.append(f"NOT EVALUATED [{absent_count}] checks of systems that are not installed")
        return lines

    def _totals(self, tr: Any) -> None:
        """Prints the section on clusters: the overview of the record if there is one, and otherwise a table."""
        tr.write_sep("=", "clusters (k8sha)")
        results = self.results
        for result in results.results:
            for verdict, text in objective_lines(result):
                tr.write_line(text, **_MARKUP.get(verdict, {}))

        closing = []
        if results.absent:
            closing.append(self._grand_total())
        if self.session.example_fleet:
            closing.append(
                "these are the results of an example cluster; name your own with --k8sha-cluster"
            )
        if results.model and results.model.carried_over:
            count = f"{results.model.carried_over} of {len(results.model.results)}"
            closing.append(f"results from earlier runs in the same record: {count}")
        if results.nothing_evaluated:
            closing.append("no check was evaluated, so nothing is proved; the exit code is 5")
        if self.session.kept and self.session.staying:
            command = commands.command("k8sha down {}", list(self.session.kept))
            closing.append(f"kept: {' '.join(self.session.kept)}; delete with `{command}`")

        closing += [
            f"{label}: {path}"
            for label, path in (("report", results.report), ("record", results.path))
            if path
        ]
        if (
            results.model
            and results.path
            and not results.problem
            and not tr.config.pluginmanager.is_blocked(TODO_LIST_PLUGIN)
        ):
            from pytest_k8sha.results.terminal.overview import Overview, arguments_for

            overview = Overview(
                results.model, arguments=arguments_for([results.path]), closing=closing
            )
            lines = overview.details() if tr.config.option.verbose > 0 else overview.all_lines()
            for number, line in enumerate(lines):
                tr.write_line(line, bold=number == 0)
            return

        self._table(tr)
        for line in closing:
            tr.write_line(one_line(line))

        if results.problem:
            tr.write_line(results.problem, red=True)

    def _grand_total(self) -> str:
        """Counts the results as pytest does, with the checks of absent systems, which the rest of the section omits."""
        counts = Counter(result["verdict"] for result in self.results.results)
        parts = [f"{counts[verdict]} {verdict}" for verdict in Verdict if counts[verdict]]
        return (
            f"{counts.total()} tests, including {len(self.results.absent)} for systems that are not installed: "
            + ", ".join(parts)
        )

    def _table(self, tr: Any) -> None:
        """Shows the totals by cluster and suite, for a run without a record to take the problems from."""
        from pytest_k8sha.results.labels import left_behind
        from pytest_k8sha.results.terminal.screen import cut

        for (cluster, suite), counts in self._rows().items():
            tr.write(f"{cluster or 'all clusters':<12} {suite:<14}")
            for verdict in Verdict:
                if counts[verdict]:
                    tr.write(f" {counts[verdict]} {verdict}", **_MARKUP.get(verdict, {}))
            tr.line("")

        unusable = [
            f"{name:<12} cannot be used; tests that did not run because of it: {facts['unjudged']}"
            for name, facts in self.results.unusable.items()
        ]
        _write_first(tr, unusable, red=True)

        leftovers = []
        for item in self.session.leftovers:
            line = left_behind(item["what"], item["cluster"], item["problem"], item["remedy"])
            leftovers.append(cut(line, 3))
        _write_first(tr, leftovers, yellow=True)

    def _rows(self) -> dict[tuple[str, str], Counter[str]]:
        """Counts the verdicts by cluster and suite. Too many rows are summed up in one."""
        rows: dict[tuple[str, str], Counter[str]] = {}
        total: Counter[str] = Counter()
        for (cluster, suite, verdict), count in sorted(self.results.shown_totals.items()):
            rows.setdefault((cluster, suite), Counter())[verdict] += count
            total[verdict] += count

        if len(rows) <= TABLE_ROWS:
            return rows

        clusters = {cluster for cluster, _ in rows}
        return {(f"{len(clusters)} clusters", "all suites"): total}


def _write_first(tr: Any, lines: list[str], **markup: bool) -> None:
    """Writes the first lines, and the number of the others."""
    for line in lines[:WORST]:
        tr.write_line(line, **markup)
    if len(lines) > WORST:
        tr.write_line(f"and {len(lines) - WORST} more", **markup)
