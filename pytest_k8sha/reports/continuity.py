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

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.json_values import plain
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.text import one_line
from pytest_k8sha.disaster_recovery.continuity import calendar, proof, readiness, review
from pytest_k8sha.disaster_recovery.continuity.entries import duration_text
from pytest_k8sha.disaster_recovery.continuity.history import History, outcome
from pytest_k8sha.disaster_recovery.continuity.incidents import SPANS, Incident
from pytest_k8sha.reports import labels, pdf

if TYPE_CHECKING:
    from datetime import date

    from pytest_k8sha.disaster_recovery.continuity.drill_record import DrillResult, Objective
    from pytest_k8sha.disaster_recovery.continuity.files import Files
    from pytest_k8sha.disaster_recovery.continuity.improvements import Improvement

TEMPLATES = Path(__file__).parent / "templates" / "continuity"

_PRIORITIES = ("critical", "high", "medium", "low", None)
_MARKUP = re.compile(r"[\\`*_\[\]<>|&~#$]|^[-+=]")
"""The characters that Markdown could take as markup."""


class Binder:
    """The pages of a team's files and records as of a day."""

    def __init__(self, files: Files, history: History, today: date) -> None:
        self.files = files
        self.history = history
        self.today = today
        self.services = readiness.of(files, history.drills, today)
        self.improvements = sorted(
            files.improvements,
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
        """A summary of how many services met their objectives, and of how many improvements are open."""
        counts = Counter(entry.verdict for entry in self.services)
        rest = {
            Verdict.FAILED: "failed",
            Verdict.INCONCLUSIVE: "inconclusive",
            Verdict.NOT_EVALUATED: "not measured",
        }
        parts = [
            f"{counts[Verdict.PASSED]} of {labels.plural(len(self.services), 'service')} met RTO and RPO in drills"
        ]
        parts += [
            f"{counts[verdict]} {label}" for verdict, label in rest.items() if counts[verdict]
        ]
        measured = [(entry.worst("rto")[0], entry.worst("rpo")[0]) for entry in self.services]
        rto_only = measured.count((Verdict.PASSED, Verdict.NOT_EVALUATED))
        if rto_only:
            parts[-1] += f"; {rto_only} met the RTO, and no drill measured the RPO"

        unfinished = self.open_improvements()
        overdue = sum(entry.overdue(self.today) for entry in unfinished)
        services = ", ".join(parts) if self.services else "No BIA file was read"
        return (
            f"{services}. {labels.plural(len(unfinished), 'open improvement')}, {overdue} overdue."
        )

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
            title=title, body=body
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
            seconds=_seconds,
            measured=_measured,
            mean_time=_mean_time,
            outcome=outcome,
            commands=readiness.commands,
            clusters=_clusters,
            recovery_steps=readiness.recovery_steps,
            redacted=lambda data: redactor.redact(plain(data)),
            doubt=lambda improvement: proof.doubt(improvement, self.history),
        )

        occurrences = calendar.occurrences(self.files.drills, self.history.drills, self.today)
        gaps = [
            *review.contradictions(self.files, self.today, self.history.drills),
            *review.unknown_recoveries(self.files),
        ]
        environment.globals.update(
            binder=self, today=self.today, spans=SPANS, occurrences=occurrences, gaps=gaps
        )
        return environment


def _limit(seconds: float | None) -> str:
    return "not given" if seconds is None else duration_text(seconds)


def _seconds(seconds: float | None) -> str:
    return "" if seconds is None else labels.seconds(seconds)


def _text(value: Any) -> str:
    """Formats any value as plain text, including nested lists and mappings."""
    if isinstance(value, dict):
        return ", ".join(f"{key}: {_text(member)}" for key, member in value.items())
    if isinstance(value, list | tuple):
        return ", ".join(map(_text, value))
    return "" if value is None else str(value)


def _clusters(run: DrillResult) -> list[str]:
    """Labels test clusters, so that a rehearsal is not mistaken for a production drill."""
    return [
        f"{name} (test cluster)" if run.clusters.get(name, {}).get("made") else name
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
    return f"{labels.seconds(fmean(times))}{share}"
