"""The outcome of a run: its record, the comparison with the earlier one, accepted findings, report and summary."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.exit_codes import INTERRUPTED

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions, Rule
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.tracking.tracker import OpenFinding

OTHER_ROWS = 7
"""The rows of the screen that the progress lines and pytest take, and a line of a calling script."""
_HIDDEN_SHOWN = 3
MAX_EARLIER_RECORDS = 10
"""How many earlier records of a folder are searched for a complete one."""


@dataclass
class RunOutcome:
    """The record of a finished run. Exceptions are applied before anything is counted. ``level`` is the value of
    `--fail-on`."""

    record: Path
    model: ReportModel
    level: str = "any"
    earlier: list[Path] = field(default_factory=list)
    accepted: tuple[Path, list[Rule]] | None = None
    exceptions: Exceptions | None = field(init=False, default=None)
    hidden: list[OpenFinding] = field(init=False, default_factory=list)
    """The earlier findings that fail the run because it could not check them again; see `track_open_findings`."""

    def __post_init__(self) -> None:
        if self.accepted:
            from pytest_k8sha.results.exceptions import apply

            path, rules = self.accepted
            self.exceptions = apply(self.model, rules, str(path))

    @cached_property
    def before(self) -> ReportModel | None:
        """The earlier run that this one is compared with."""
        from pytest_k8sha.results import load

        return load(self.earlier) if self.earlier else None

    def track_open_findings(self, archived: Path | None) -> None:
        """Sets `hidden`, and updates the open findings of the output folder. ``archived`` is its previous record."""
        from pytest_k8sha.results import load
        from pytest_k8sha.results.tracking import hidden_findings
        from pytest_k8sha.results.tracking.open_findings import OpenFindings
        from pytest_k8sha.results.tracking.tracker import lasting_uids

        if not lasting_uids(self.model):
            return

        folder = self.record.parent
        known = OpenFindings.load(folder)
        if known is None:  # pytest and earlier releases leave only records
            previous = last_whole(archived)
            known = OpenFindings.of(load(previous)) if previous else OpenFindings()

        for compared in dict.fromkeys(path.parent for path in self.earlier):
            known.add(OpenFindings.load(compared) or OpenFindings())
        if self.before and self.before.verified:
            known.add(OpenFindings.of(self.before))

        rules = self.accepted[1] if self.accepted else []
        hidden = known.update(self.model)
        hidden = hidden_findings.unaccepted(hidden, self.model, rules, self.exceptions)
        self.hidden = [entry for entry in hidden if entry.fails(self.level)]
        known.save(folder)

    @cached_property
    def reasons(self) -> list[str]:
        """The reasons why the run fails."""
        from pytest_k8sha.results.threshold import reasons
        from pytest_k8sha.results.tracking import hidden_findings

        found = reasons(self.model, self.level, self.before, self.exceptions)
        if self.hidden:
            found.append(hidden_findings.summary(self.hidden))
        return found

    def exit_code(self, code: int) -> int:
        """Returns the command's exit code. Only 1 depends on the level and on accepted findings; any other failure code
        means that the run did not complete."""
        from pytest_k8sha.results.threshold import is_open

        if code == 0 and self.hidden:
            return 1
        if code == 0 and self.level == "new" and any(map(is_open, self.model.results)):
            code = 1  # pytest only skips a check that has lost a permission

        if code != 1:
            return code
        if self.level == "any" and not self.exceptions:  # nothing can excuse a failure
            return 1
        return 1 if self.reasons else 0

    @cached_property
    def page(self) -> Path:
        """The report, which is written unless pytest has done so and there are no exceptions to apply."""
        from pytest_k8sha.results import make

        page = self.record.parent / "index.html"
        if (
            self.exceptions
            or not page.exists()
            or page.stat().st_mtime_ns < self.record.stat().st_mtime_ns
        ):
            return make(
                [self.record],
                self.record.parent,
                earlier=self.earlier,
                model=self.model,
                exceptions=self.exceptions,
            )
        return page

    def lines(
        self,
        *,
        code: int = 0,
        details: bool = False,
        arguments: str = "",
        notes: Sequence[str] = (),
        listed: ReportModel | None = None,
    ) -> Iterator[str]:
        """Yields the summary. ``code`` is the command's exit code, and ``arguments`` select this run in other commands.

        ``listed`` is the run as it was when its list was printed. Then only what follows the list is yielded.
        """
        from pytest_k8sha.results.terminal.overview import Overview, short_path

        yield from self._hidden_lines(details=details)

        # The teardown came after the list, which otherwise says this.
        if listed is not None and len(self.model.teardowns) > len(listed.teardowns):
            notes = [*notes, "the run left something behind: see the report, or `k8sha recover`"]

        closing = [*self._exit_reasons(code), *notes, f"report: {short_path(self.page)}"]
        overview = Overview(self.model, self.before, self.exceptions, arguments, closing)
        if listed is not None:
            yield from overview.footer_lines()
        else:
            yield from overview.details() if details else overview.all_lines()

    def _hidden_lines(self, *, details: bool) -> Iterator[str]:
        from pytest_k8sha.results.tracking import hidden_findings

        lines = hidden_findings.lines(self.hidden)
        rest = lines[_HIDDEN_SHOWN:]
        if rest and not details:
            lines[_HIDDEN_SHOWN:] = [f"  and {len(rest):,} more: run with --details"]

        yield from (*lines, *hidden_findings.remedy(self.hidden))

    def _exit_reasons(self, code: int) -> list[str]:
        """Returns the lines that explain the exit code."""
        if code == INTERRUPTED and not (self.model.interrupted or self.model.crashed):
            return [f"exit code {code}: interrupted after the last check"]

        reasons = "; ".join(self.reasons)
        if self.level == "any":
            from pytest_k8sha.results.threshold import unproved

            # The lines above have the details and the only count.
            if self.reasons and not unproved(self.model):
                reasons = self._cause_of_failure()
            if not code:
                return []
            return [f"exit code {code}: {reasons or 'pytest ended with an error'}"]

        lines = [f"exit code {code} with --fail-on {self.level}: {reasons or 'no such findings'}"]
        if self.level == "new" and not self.before:
            lines.insert(0, "there is no complete earlier record: every finding is new")
        return lines

    def _cause_of_failure(self) -> str:
        """Says why a complete run fails at the level ``any``."""
        from pytest_k8sha.results.threshold import open_problems, reasons

        if open_problems(self.model):
            return "problems were found"
        if self.hidden:
            return "earlier findings could not be checked again"
        if reasons(self.model, "problems"):
            return "a check was inconclusive"
        if self.model.open_failures:
            return "suggestions count, unless you use --fail-on problems"
        return "a check was inconclusive"


def last_whole(aside: Path | None) -> list[Path]:
    """Returns the newest complete earlier record in the folder. Compared with a truncated one, most findings would look
    new. ``aside`` is the newest record of all."""
    from pytest_k8sha.results import load

    if not aside:
        return []

    newest_first = sorted(aside.parent.glob("record*.jsonl"), reverse=True)
    for path in newest_first[:MAX_EARLIER_RECORDS]:
        try:
            model = load([path])
        except UsageError:
            continue

        is_partial = model.crashed or model.interrupted or model.missing
        if model.verified and model.totals.judged and not is_partial:
            return [path]
    return []
