"""The record of the run: one line per verdict, written by the main process or by the xdist controller."""

from __future__ import annotations

import json
import platform
from collections import Counter
from collections.abc import Mapping
from itertools import compress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha import __version__
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.system_checks import omitted
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime.pytest_command import REPORT_PLUGIN
from pytest_k8sha.core.safety.hash_chain import Busy, Record, damage_warning, files, salt
from pytest_k8sha.plugin.output.failure_text import Body
from pytest_k8sha.plugin.recording import unread_resources
from pytest_k8sha.plugin.unusable_clusters import ATTRIBUTE

if TYPE_CHECKING:
    from pytest_k8sha.plugin.recording.earlier_restores import EarlierRestores
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.results.findings import History
    from pytest_k8sha.results.model import ReportModel


class Results:
    """A pytest plugin that writes each verdict to the record as it arrives.

    Without an output option the record is in the run's folder, so that a crashed run can still be reported.
    """

    def __init__(self, session: Session) -> None:
        self.session = session
        self.results: list[dict[str, Any]] = []
        """The results without their findings, which only the record has."""
        self.totals: Counter[tuple[str, str, str]] = Counter()
        """The number of results by cluster, suite and verdict."""
        self.unusable: dict[str, dict[str, Any]] = {}
        """For each unusable cluster: the reason, and how many tests did not run because of it."""
        self.other_failures = 0
        """The number of pytest failures that have no matching result in the record."""
        self.without_cluster = False
        """Whether the run ended before any test, since none of its clusters could be used."""
        self.has_all_results = False
        """Whether a tool goes on after the last test. An interruption then leaves no check out of the record."""
        self.problem = ""
        """Why the record or the report could not be written."""
        self.report: Path | None = None
        self.html_page: Path | None = None
        """The page of pytest-html. It links to the report, so a run without an output folder writes one beside it."""
        self.model: ReportModel | None = None
        self._record: Record | None = None
        self._ran = False
        """Whether a test ran or was skipped on purpose by its author, which pytest treats as success."""
        self._described: set[str] = set()
        self._read_for_notes: set[Path] = set()
        self._written_notes = 0
        self._unread: dict[str, dict[str, str]] = {}
        self._uids: dict[str, str] = {}
        self._clock = clock.Deadline(0)

    @property
    def path(self) -> Path | None:
        """The path of the record; None if it is deleted with the run's folder."""
        return self.session.options.record

    @property
    def planned_report(self) -> Path | None:
        """The file that `end` will write the report to; None if the run has no record yet, or wants no report."""
        if self._record is None or self.session.config.pluginmanager.is_blocked(REPORT_PLUGIN):
            return None

        out = self.session.options.out
        page = self.html_page
        if out and out / "index.html" != page:
            return out / "index.html"
        return page.with_name(f"{page.stem}-k8sha.html") if page else None

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionstart(self) -> None:
        if self.path and not self.session.dry:
            self._open()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Records the result, leftovers and unusable clusters that were attached to a report, possibly in a worker."""
        self.session.leftovers.extend(getattr(report, "k8sha_teardown", ()))
        unusable = getattr(report, ATTRIBUTE, {})
        for name, problem in unusable.items():
            self._note_unusable(name, problem)

        data: dict[str, Any] | None = getattr(report, "k8sha", None)
        if _is_unrecorded_failure(report, data):
            self.other_failures += 1

        # xdist carries only the text of a failure.
        if isinstance(report.longrepr, str) and report.outcome == "failed":
            if unusable:
                report.longrepr = Body.plain(report.nodeid, report.longrepr)  # type: ignore[assignment]
            elif data is not None:
                report.longrepr = Body.of(data, report.longrepr, report.location)  # type: ignore[assignment]

        if data is None:
            if report.when == "call" and report.outcome != "skipped":
                self._ran = True
            return

        if data["verdict"] != Verdict.NOT_EVALUATED or data.get("chosen"):
            self._ran = True
        self.add(data)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self.other_failures += report.failed

    def _note_unusable(self, name: str, problem: Mapping[str, Any]) -> None:
        """Notes why a cluster cannot be used, and counts the tests that did not run because of it."""
        facts = self.unusable.setdefault(name, {"problem": problem["problem"], "unjudged": 0})
        if problem["last"]:  # this count includes the tests that other processes have reported
            self.without_cluster = not self.results and not self._ran
            facts["unjudged"] = problem["tests"]
        elif not self.without_cluster:
            facts["unjudged"] += problem["tests"]

    def add(self, data: dict[str, Any]) -> None:
        """Counts a result and writes its line."""
        result = {key: value for key, value in data.items() if key not in {"judged", "chosen"}}
        if self.session.options.filtered:
            result.setdefault("left_out", 0)

        self.results.append({**result, "findings": []})
        self.totals[_total_key(result)] += 1
        self._describe(result["cluster"])
        if result["verdict"] == Verdict.FAILED and self._history:
            self._history.date(result, self._uids.get(result["cluster"], ""))

        if "recovery points" in (result.get("tables") or ()):
            self._earlier_restores.add_to(result, self._uids.get(result["cluster"], ""))

        self.write("result", result)
        self.session.config.hook.pytest_k8sha_result(config=self.session.config, result=result)

    @cached_property
    def _earlier_restores(self) -> EarlierRestores:
        from pytest_k8sha.plugin.recording.earlier_restores import EarlierRestores

        return EarlierRestores(self.session)

    @cached_property
    def _history(self) -> History | None:
        """The history of the records that this run is compared with; None if none can be read."""
        if not self.session.options.compare:
            return None

        from pytest_k8sha import results as reports
        from pytest_k8sha.results.findings import History

        try:
            earlier = reports.load(self._compared_records())
        except K8shaError:  # the report mentions this
            return None

        for digest in earlier.digests:
            if digest.problems:
                self.session.progress.say(damage_warning(digest.path, digest.problems))
        return History(earlier)

    @property
    def absent(self) -> list[dict[str, Any]]:
        """The results that summaries omit, because their system is not on the cluster."""
        return list(compress(self.results, omitted(self.results)))

    @property
    def shown_totals(self) -> Counter[tuple[str, str, str]]:
        """`totals` without the results in `absent`."""
        return self.totals - Counter(map(_total_key, self.absent))

    @property
    def nothing_evaluated(self) -> bool:
        """Whether there were tests, and none of them could be evaluated."""
        return bool(self.results) and not self._ran

    @property
    def intact_record(self) -> Path | None:
        """The record, while it is open and lacks no line."""
        if self._record and self.session.begun and not self.problem:
            return self._record.path
        return None

    def write_notes(self) -> None:
        """Writes the notes that exist so far. `end` writes the others."""
        self._collect_notes()
        self._write_notes()

    def write_dependencies(self) -> None:
        """Moves the dependency maps that the run's processes saved into the record, so that each is written once."""
        for path in sorted(self.session.folder.path.glob("dependencies-*.json")):
            self.write("dependencies", json.loads(path.read_text()))
            path.unlink()

    def before_end(self) -> None:
        """Collects edges, notes, and the facts of clusters without results, before the run's folder is deleted."""
        self._unread = unread_resources.collect(self.session)
        self.write_dependencies()
        self._collect_notes()
        for path in sorted(self.session.folder.path.glob("ready-*.json")):
            name = path.stem.removeprefix("ready-")
            if name in self.unusable:
                self.unusable[name] = json.loads(path.read_text())["facts"] | self.unusable[name]
            else:
                self._describe(name)

    def _collect_notes(self) -> None:
        """Adds the notes that the run's processes saved, each of them once."""
        folder = self.session.folder.path
        for path in [*sorted(folder.glob("tenants-*.json")), *sorted(folder.glob("ready-*.json"))]:
            if path not in self._read_for_notes:
                self._read_for_notes.add(path)
                self.session.notes += json.loads(path.read_text()).get("notes", [])

    def _write_notes(self) -> None:
        """Writes the notes that the record does not have yet."""
        for text in self.session.notes[self._written_notes :]:
            self.write("note", {"text": text})
        self._written_notes = len(self.session.notes)

    def end(self, status: int, *, interrupted: bool) -> None:
        """Writes the last lines and the report. Never raises: write errors are shown in the summary."""
        wants_record = self.path and not self.session.dry
        if self._record is None and not wants_record:
            return

        self._write_last_lines(status, interrupted=interrupted)
        report = self.planned_report
        record = self._record
        self._record = None
        if record is None:
            return

        record.close()
        if not (self.path or report) or self.session.config.pluginmanager.is_blocked(REPORT_PLUGIN):
            return

        try:
            self._write_report(record.path, report)
        except Exception as error:  # noqa: BLE001 - a report error must not change the verdicts
            state = self.problem or "the record is complete"
            self.problem = f"the report could not be generated: {error}; {state}"

    def _write_last_lines(self, status: int, *, interrupted: bool) -> None:
        for name, facts in self.unusable.items():
            self.write("cluster", {"name": name, **facts})
        for item in self.session.leftovers:
            self.write("teardown", item)
        self._write_notes()

        if self.problem:  # a record with a missing line must not look complete
            return

        totals = Counter(result["verdict"] for result in self.results)
        end: dict[str, Any] = {
            "exitstatus": status,
            "totals": dict(totals),
            "duration": round(self._clock.spent, 3),
            "interrupted": interrupted,
            "other_failures": self.other_failures,
        }
        if self._unread:
            end["unread"] = self._unread
        self.write("run.end", end)

    def _write_report(self, record: Path, report: Path | None) -> None:
        """Reads the record for the terminal summary, and writes the HTML report if it has a path."""
        from pytest_k8sha import results as reports

        self.model = reports.load([record])
        if report:
            with self.session.progress.during("writing the report"):
                earlier = self._compared_records()
                self.report = reports.make(
                    [record], report.parent, model=self.model, earlier=earlier, name=report.name
                )

    def _compared_records(self) -> list[Path]:
        records = []
        for path in self.session.options.compare:
            records += files(path)
        return records

    def _open(self) -> Record | None:
        """Returns the record, which is opened on first use. None if that failed."""
        if self._record is not None or self.problem:
            return self._record

        self._clock = clock.Deadline(0)
        try:
            path = self.path or self.session.folder.path / "record.jsonl"
            self._record = Record(path, self.session.folder.run)
            self._record.append("run.start", self._first_line())
        except Busy as error:
            raise pytest.UsageError(str(error)) from error
        except K8shaError as error:
            self._report_write_error(error)
        return self._record

    def _first_line(self) -> dict[str, Any]:
        """Returns the data of the line ``run.start``."""
        session = self.session
        start = {
            "tool_version": __version__,
            "python": platform.python_version(),
            "argv": [str(argument) for argument in session.config.invocation_params.args],
            "shard": "",
            "clusters": session.names,
            "namespaces": list(session.options.namespaces),
        }
        if session.options.teams:
            start["teams"] = list(session.options.teams)
        start["salt"] = salt()
        return start

    def facts_of(self, name: str) -> dict[str, Any]:
        """Returns what the set-up of a cluster found, such as its version. Empty if it was not set up."""
        if not self.session.begun:
            return {}

        path = self.session.folder.path / f"ready-{name}.json"
        return dict(json.loads(path.read_text())["facts"]) if path.exists() else {}

    def _describe(self, name: str) -> None:
        """Writes the record line of a cluster once, before its first result."""
        if not name or name in self._described:
            return

        facts = self.facts_of(name)
        if facts:
            self._described.add(name)
            self._uids[name] = facts.get("source_uid") or facts["uid"]
            self.write("cluster", facts)

    def write(self, kind: str, data: dict[str, Any]) -> None:
        """Appends a line to the record. A write error is reported, not raised."""
        record = self._open()
        if record is not None:
            try:
                record.append(kind, data)
            except K8shaError as error:
                self._report_write_error(error)

    def _report_write_error(self, error: K8shaError) -> None:
        """Reports that the record is incomplete. A full disk must not end the run."""
        if not self.problem:
            self.problem = f"the record is incomplete: {error}"
            self.session.progress.warn(self.problem)


def _is_unrecorded_failure(report: pytest.TestReport, result: Mapping[str, Any] | None) -> bool:
    """Returns whether pytest counts a failure that the record shows neither as a result nor as an unusable cluster."""
    if not report.failed or hasattr(report, "wasxfail") or hasattr(report, ATTRIBUTE):
        return False
    return result is None or result["verdict"] not in {Verdict.FAILED, Verdict.INCONCLUSIVE}


def _total_key(result: Mapping[str, Any]) -> tuple[str, str, str]:
    return result["cluster"], result["suite"] or "tests", result["verdict"]
