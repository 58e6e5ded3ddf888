"""The continuity plan, the runbooks, and the page of incidents and improvements.

The templates write Markdown, in which every value is escaped. HTML is made from that Markdown, and PDF from the HTML.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from statistics import fmean
from string import Template
from typing import TYPE_CHECKING, Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markdown_it import MarkdownIt

from pytest_k8sha.core import durations
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.json_values import plain
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.text import one_line, plural
from pytest_k8sha.drills.continuity import calendar, proof, readiness, review, weaknesses
from pytest_k8sha.drills.continuity.cluster_facts import is_test_cluster
from pytest_k8sha.drills.continuity.history import (
    History,
    on_cluster_in_use,
    outcome,
    remarks,
    result_label,
)
from pytest_k8sha.drills.continuity.incidents import SPANS, Incident
from pytest_k8sha.models.impact_analysis.entries import duration_text
from pytest_k8sha.results import labels
from pytest_k8sha.results.formats import pdf

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.drills.continuity.drill_record import DrillResult, Objective
    from pytest_k8sha.drills.continuity.files import Files
    from pytest_k8sha.drills.continuity.improvements import Improvement
    from pytest_k8sha.drills.continuity.period import Period

TEMPLATES = Path(__file__).with_name("templates")

_PRIORITIES = ("critical", "high", "medium", "low", None)
_NOT_PASSED = {
    Verdict.FAILED: "failed",
    Verdict.INCONCLUSIVE: "inconclusive",
    Verdict.NOT_EVALUATED: "not measured",
}
_MARKUP = re.compile(r"[\\`*_\[\]<>|&~#$]|^[-+=]")
"""The characters that Markdown could take as markup."""
_DATE = re.compile(r"(?<![\w/-])\d{4}-\d\d-\d\d(?![\w/-])(?![^<>]*>)")
"""A date in HTML that is neither part of a name nor inside a tag."""


class Binder:
    """The pages of a team's files and records as of a day.

    With a ``period``, they list its drills, and show the state at its end if it has ended.
    """

    def __init__(
        self, files: Files, history: History, today: date, period: Period | None = None
    ) -> None:
        self.written = today
        self.period = period
        improvements = files.improvements
        if period:
            self.occurrences = calendar.in_period(files.drills, history.drills, today, period)
            today = min(today, period.last)
            history = history.until(today)
            improvements = weaknesses.as_of(improvements, today)
        else:
            self.occurrences = calendar.occurrences(files.drills, history.drills, today)

        self.scheduled = [entry for entry in self.occurrences if entry.scheduled]
        self.files = files
        self.history = history
        self.today = today
        self.services = readiness.of(files, history.drills, today)
        self.weaknesses = weaknesses.of(improvements, history)

        # A finding stays in the plan even if no file has an improvement for it.
        unfinished = [entry.improvement for entry in self.weaknesses if entry.state == "open"]
        untracked = [entry for entry in unfinished if not entry.id]
        self.improvements = sorted(
            [*improvements, *untracked],
            key=lambda entry: (
                entry.finished,
                not entry.overdue(today),
                _PRIORITIES.index(entry.priority),
            ),
        )
        self.runbooks: dict[str, readiness.Readiness] = {}
        """The services by the file name of their runbook, without the extension."""
        for entry in self.services:
            stem = "runbook-" + re.sub(r"\W+", "-", entry.service.name.casefold()).strip("-")[:50]
            while stem in self.runbooks:
                stem += "-2"
            self.runbooks[stem] = entry

        self._templates = self._environment()

    @property
    def headline(self) -> str:
        """A summary of the services, the drills, the improvements and the damaged records."""
        sentences = [services_headline(self.services)]
        if self.period:
            sentences.append(schedule_headline(self.scheduled))
        elif self.occurrences:
            overdue = sum(entry.status == "overdue" for entry in self.occurrences)
            sentences.append(f"{plural(overdue, 'drill')} overdue.")

        unfinished = self.open_improvements()
        late = sum(entry.overdue(self.today) for entry in unfinished)
        of_them = f", {late} of them overdue" if late else ""
        sentences.append(f"{plural(len(unfinished), 'open improvement')}{of_them}.")

        unproved = [entry for entry in self.improvements if self.doubt(entry)]
        if unproved:
            sentences.append(f"{plural(len(unproved), 'completed improvement')} not proved.")
        if self.history.damaged:
            sentences.append(f"{plural(len(self.history.damaged), 'record')} damaged or missing.")
        return " ".join(sentences)

    def status(self, occurrence: calendar.Occurrence) -> str:
        """Returns the status of a drill. The plan of a period and its summary both show this text."""
        if not (self.period and occurrence.scheduled):
            return occurrence.status

        if occurrence.days_late:
            return f"{plural(occurrence.days_late, 'day')} late"
        return occurrence.timeliness

    def weakness(self, improvement: Improvement) -> weaknesses.Weakness:
        """Returns what the records show about an improvement."""
        return next(entry for entry in self.weaknesses if entry.improvement is improvement)

    def doubt(self, improvement: Improvement) -> str:
        """Returns why the records do not prove a completed improvement. Empty for any other."""
        weakness = self.weakness(improvement)
        if improvement.status != "completed" or weakness.closed_by:
            return ""
        return weakness.note

    def documents(self, *, with_pdf: bool = False) -> dict[str, str | bytes]:
        """Returns the content of each file by its name. Raises `EnvironmentFailure` when the PDF cannot be made."""
        documents: dict[str, str | bytes] = {
            f"{stem}.md": text for stem, text in self._pages(".md").items()
        }
        documents |= {
            f"{stem}.html": self._html([text]) for stem, text in self._pages(".html").items()
        }
        if with_pdf:
            documents["plan.pdf"] = pdf.render(self._html(self._pages("").values()))
        return documents

    def open_improvements(self, service: readiness.Readiness | None = None) -> list[Improvement]:
        """Returns the open improvements, optionally only those from the drills and incidents of a service."""
        unfinished = [entry for entry in self.improvements if not entry.finished]
        if service is None:
            return unfinished
        return [entry for entry in unfinished if self._concerns(entry, service)]

    def _concerns(self, improvement: Improvement, service: readiness.Readiness) -> bool:
        if any(proof.concerns(run, improvement) for run in service.runs):
            return True
        return any(improvement.comes_from(incident.id) for incident in self.incidents(service))

    def incidents(self, service: readiness.Readiness | None = None) -> list[Incident]:
        """Returns the incidents, optionally only those of a service, newest first."""
        incidents = [
            entry
            for entry in self.files.incidents
            if not service or service.service.name in entry.services
        ]
        return sorted(incidents, key=lambda entry: entry.timeline[0].time, reverse=True)

    def _pages(self, suffix: str) -> dict[str, str]:
        """Returns the Markdown by file name. ``suffix`` is the file extension in links. If it is empty, there are no
        links."""

        def page(template: str, **context: Any) -> str:
            text = self._templates.get_template(f"{template}.md.j2").render(
                suffix=suffix, **context
            )
            return re.sub(r"\n{3,}", "\n\n", text).strip() + "\n"

        runbooks = {stem: page("runbook", entry=entry) for stem, entry in self.runbooks.items()}
        return {"plan": page("plan"), **runbooks, "improvements": page("improvements")}

    def _html(self, pages: Iterable[str]) -> str:
        """Converts Markdown pages to one HTML document, and gives table cells with a verdict or a short word a CSS
        class.
        """
        markdown = MarkdownIt("commonmark", {"html": False}).enable("table")
        body = "".join(f"<article>\n{markdown.render(page)}</article>\n" for page in pages)
        for verdict in (Verdict.PASSED, Verdict.FAILED, Verdict.INCONCLUSIVE):
            body = body.replace(
                f"<td>{labels.badge(verdict)}", f'<td class="{verdict}">{labels.badge(verdict)}'
            )

        body = re.sub(r"<td>([\w-]{1,14})</td>", r'<td class="short">\1</td>', body, flags=re.ASCII)
        title = body.partition("<h1>")[2].partition("</h1>")[0]
        return Template((TEMPLATES / "page.html").read_text("utf-8")).substitute(
            title=title, body=unbroken_dates(body)
        )

    def _environment(self) -> Environment:
        """Returns the template environment, which redacts and escapes every value."""
        redactor = Redactor()

        def as_markdown(value: Any) -> str:
            """Every value that a template prints goes through this."""
            text = one_line(redactor.text(_text(value)))
            return _MARKUP.sub(r"\\\g<0>", text)

        environment = Environment(  # noqa: S701 - `finalize` escapes for Markdown
            loader=FileSystemLoader(TEMPLATES),
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
            finalize=as_markdown,
        )
        environment.filters.update(
            badge=labels.badge,
            limit=_limit,
            objective=objective_text,
            worst=_worst,
            result=_result,
            seconds=_seconds,
            measured=_measured,
            mean_time=_mean_time,
            outcome=outcome,
            commands=readiness.commands,
            clusters=_clusters,
            recovery_steps=readiness.recovery_steps,
            redacted=lambda data: redactor.redact(plain(data)),
            doubt=self.doubt,
            remarks=remarks,
        )

        gaps = [
            *review.contradictions(self.files, self.today, self.history.drills),
            *review.unknown_recoveries(self.files),
        ]
        environment.globals.update(
            binder=self, today=self.today, spans=SPANS, occurrences=self.occurrences, gaps=gaps
        )
        return environment


def services_headline(services: list[readiness.Readiness]) -> str:
    """Says how many services met their objectives, and whether that was shown on clusters in use."""
    if not services:
        return "No BIA file was read."

    passed = [entry for entry in services if entry.verdict is Verdict.PASSED]
    runs = [run for entry in services for run in entry.current]
    has_run_in_use = any(run.intact and on_cluster_in_use(run) for run in runs)

    text = f"{len(passed)} of {plural(len(services), 'service')} met RTO and RPO in drills"
    rehearsed = sum(not entry.is_measured_in_use for entry in passed)
    if rehearsed and has_run_in_use:
        text += f" ({rehearsed} of them not on a cluster in use)"

    counts = Counter(entry.verdict for entry in services)
    for verdict, label in _NOT_PASSED.items():
        if counts[verdict]:
            text += f", {counts[verdict]} {label}"

    measured = [(entry.worst("rto")[0], entry.worst("rpo")[0]) for entry in services]
    rto_only = measured.count((Verdict.PASSED, Verdict.NOT_EVALUATED))
    if rto_only:
        text += f"; {rto_only} met the RTO, and no drill measured the RPO"

    if runs and not has_run_in_use:
        return f"{text}. No result is from a cluster in use."
    return f"{text}."


def schedule_headline(scheduled: list[calendar.Occurrence]) -> str:
    """Says how many of a period's drills ran on time."""
    if not scheduled:
        return "No drill was planned."

    counts = Counter(drill.timeliness for drill in scheduled)
    parts = [
        f"{counts['on time']} ran on time",
        f"{counts['late']} ran late",
        f"{counts['missed']} missed",
    ]
    if counts["damaged record"]:
        parts.append(f"{counts['damaged record']} with a damaged record")
    if counts["not yet due"]:
        parts.append(f"{counts['not yet due']} not yet due")
    return f"{plural(len(scheduled), 'drill')} planned: {', '.join(parts)}."


def objective_text(seconds: float) -> str:
    """Formats an RTO or RPO in the unit of measurements and in that of the BIA, such as ``300 s (5m)``."""
    text = f"{seconds:.10g} s"
    if seconds and seconds % 60 == 0:
        return f"{text} ({duration_text(seconds)})"
    return text


def unbroken_dates(body: str) -> str:
    """Puts each date of an HTML body into a ``time`` element, which the style keeps on one line."""
    return _DATE.sub(r"<time>\g<0></time>", body)


def _result(run: DrillResult) -> str:
    label = result_label(run)
    return labels.badge(run.verdict) if label == run.verdict else label


def _worst(service: readiness.Readiness, name: str) -> str:
    """Formats the worst current measurement of ``rto`` or ``rpo``."""
    run = service.worst_run(name)
    if run is None:
        return "not measured"
    return _measured(run.objectives[name]) if run.intact else "unknown"


def _limit(seconds: float | None) -> str:
    return "not given" if seconds is None else duration_text(seconds)


def _seconds(seconds: float | None) -> str:
    return "" if seconds is None else durations.format_duration(seconds)


def _text(value: Any) -> str:
    """Formats any value as plain text, including nested lists and mappings."""
    if isinstance(value, dict):
        return ", ".join(f"{key}: {_text(member)}" for key, member in value.items())
    if isinstance(value, list | tuple):
        return ", ".join(map(_text, value))
    return "" if value is None else str(value)


def _clusters(run: DrillResult) -> list[str]:
    """Labels test clusters, so that a rehearsal is not mistaken for a production drill."""
    if not run.intact:
        return ["unknown"]

    return [
        f"{name} (test cluster)" if is_test_cluster(run.clusters.get(name, {})) else name
        for name in run.plan.clusters
    ]


def _measured(objective: Objective | None) -> str:
    if objective and objective.measured:
        return f"{objective.measured} {objective.unit}"
    return "not measured"


def _mean_time(incidents: list[Incident], span: str) -> str:
    """Formats the mean time. Omits incidents that lack it, and states how many were counted."""
    times = [seconds for incident in incidents if (seconds := incident.time_to(span)) is not None]
    share = f" ({len(times)} of {len(incidents)})" if len(times) < len(incidents) else ""
    if not times:
        return "unknown"
    return f"{durations.format_duration(fmean(times))}{share}"
