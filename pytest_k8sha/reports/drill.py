"""The report of a drill: two pages to sign, and the appendices that they refer to."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from decimal import ROUND_CEILING, ROUND_FLOOR, Decimal
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.hash_chain import raw_lines
from pytest_k8sha.disaster_recovery.continuity import drill_record
from pytest_k8sha.reports import controls, copies, html, labels
from pytest_k8sha.reports.merge import merge, recorded_result
from pytest_k8sha.reports.model import WORST_FIRST, severity_rank

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.continuity.drill_record import (
        DrillResult,
        Event,
        Objective,
        Step,
    )

MILESTONES = ("fault", "alarm", "decision", "service back", "data complete")
OBJECTIVE_ROWS, EVENT_ROWS, STEP_ROWS = 6, 10, 14
"""The number of rows that fit on the two pages. The appendices list all rows."""
CAUSE_ROWS, ROWS_BESIDE_CAUSES = 3, 4
"""The number of causes on the first page, and of objectives and events that then still fit."""

_PRINTED_AXIS = 680
_AXIS_MARGIN = 12
_MARKER_WIDTH = 21
_STATUS = {
    "aborted": "The drill was aborted.",
    "recovered": "The drill was killed, and rolled back afterwards.",
    "crashed": "The record ends before the drill finished.",
}
_Row = TypeVar("_Row")


def load(records: Sequence[Path]) -> DrillResult | None:
    """Returns the drill in the records, or None. Raises `UsageError` if they also contain other drills or runs."""
    without_drill = [path for path in records if not _has_drill(path)]
    if len(without_drill) == len(records) or not (drills := drill_record.load(*records)):
        return None
    if len(drills) > 1 or any(path.stat().st_size for path in without_drill):
        raise UsageError(
            "the records hold a drill and other runs, and the report of a drill is about that drill alone",
            value=", ".join(map(str, records)),
            remedy="give the folder of one drill; --compare takes an earlier one",
        )
    return drills[0]


def _has_drill(path: Path) -> bool:
    return any(b'"kind":"drill.' in line for line in raw_lines(path))


def render(
    drill: DrillResult,
    *,
    earlier: DrillResult | None = None,
    mapping: controls.ControlMapping | None = None,
    notes: Iterable[str] = (),
) -> str:
    """Returns the report as HTML. ``earlier`` is a drill to compare with. ``notes`` appear next to the attachments."""
    return html.document(
        "drill",
        f"{drill.id} · record {drill.records[-1].head}",
        drill=drill,
        plan=drill.plan,
        report=DrillReport(drill),
        earlier=earlier,
        mapping=mapping or controls.load(),
        notes=list(notes),
    )


def write(drill: DrillResult, folder: Path) -> Path:
    """Writes ``folder/index.html``. Raises `EnvironmentFailure`."""
    return html.write(render(drill), folder)


class DrillReport:
    """The template data for a drill. If the rows do not fit on the two pages, passed rows are dropped first."""

    def __init__(self, drill: DrillResult) -> None:
        self.drill = drill
        self.model = merge(drill.records)
        self.timeline = list(enumerate(drill.timeline, start=1))
        firsts = {event.kind: number for number, event in reversed(self.timeline)}
        lasts = {event.kind: number for number, event in self.timeline}
        self.fault = next((event for _, event in self.timeline if event.kind == "fault"), None)
        self.unrecorded = [kind for kind in MILESTONES if kind not in firsts]
        self.diagnosis = drill.end.diagnosis
        self.causes = self.diagnosis.causes[:CAUSE_ROWS] if self.diagnosis else ()
        rto = drill.objectives.get("rto")
        self.explains_outage = bool(self.diagnosis or (rto and rto.verdict is Verdict.FAILED))
        self.milestones = _select(
            self.timeline,
            ROWS_BESIDE_CAUSES + 1 if self.explains_outage else EVENT_ROWS,
            lambda row: (row[0] not in firsts.values(), row[0] not in lasts.values()),
        )
        self.objectives = _select(
            drill.objectives.values(),
            ROWS_BESIDE_CAUSES if self.explains_outage else OBJECTIVE_ROWS,
            lambda row: _urgency(row.verdict),
        )
        self.steps = _select(
            (step for step in drill.steps.values() if step.started or step.phase != "rollback"),
            STEP_ROWS,
            lambda step: (
                min(_urgency(step.verdict), 2),
                not self.late(step),
                step.phase != "steps",
            ),
        )
        self.findings = sorted(
            drill.end.findings, key=lambda finding: -severity_rank(finding.severity)
        )
        checks = [
            recorded_result(data, drill.started.isoformat(), drill.id) for data in drill.checks
        ]
        self.checks = sorted(checks, key=lambda result: _urgency(result.verdict))
        self.deviations = [
            *(f"Not rolled back: {leftover}" for leftover in drill.end.leftovers),
            *(
                f"{self.clock(event.time)} · {event.text or event.kind}"
                for event in drill.deviations
            ),
        ]

    @property
    def headline(self) -> str:
        verdict = str(self.drill.verdict).capitalize()
        objectives = self.drill.objectives.values()
        if not objectives or not self.drill.intact:
            return verdict

        met = sum(objective.verdict is Verdict.PASSED for objective in objectives)
        link = (
            ", with" if met == len(objectives) and self.drill.verdict is not Verdict.PASSED else ":"
        )
        return f"{verdict}{link} {met} of {labels.plural(len(objectives), 'objective')} met"

    @cached_property
    def warnings(self) -> list[str]:
        drill = self.drill
        sentences = [
            (
                not drill.intact,
                "The record was changed after it was written: do not use this report as evidence.",
            ),
            (drill.end.status in _STATUS, _STATUS.get(drill.end.status, "")),
            (
                any(map(copies.is_twin, drill.clusters.values())),
                "The drill ran on a copy, not on the cluster itself.",
            ),
            (drill.resumed, "The drill was interrupted and resumed."),
            (bool(drill.end.leftovers), "Not every change was rolled back."),
            (drill.plan.type == "tabletop", "This was a tabletop exercise."),
            (
                "withheld" in drill.records[-1].lines[-1]["data"],
                "Names and addresses are withheld in this copy.",
            ),
        ]
        return [sentence for applies, sentence in sentences if applies]

    @property
    def clusters(self) -> str:
        """Describes each cluster, so that a rehearsal is not mistaken for a production drill."""
        descriptions = []
        for name in dict.fromkeys([*self.drill.plan.clusters, *self.drill.clusters]):
            facts = self.drill.clusters.get(name, {})
            parts = [
                facts.get("provider"),
                facts.get("version"),
                facts.get("made") and "created for testing",
            ]
            parts.append(facts.get("provider") == "local" and "simulated nodes")
            descriptions.append(
                f"{name} ({', '.join(str(part) for part in parts if part) or 'not described'})"
            )
        return "; ".join(descriptions)

    @property
    def markers(self) -> list[tuple[int, float, float]]:
        """The result of `markers_on` for the printed axis."""
        return self.markers_on(_PRINTED_AXIS)

    @property
    def outages(self) -> list[tuple[float, float]]:
        """The result of `outages_on` for the printed axis."""
        return self.outages_on(_PRINTED_AXIS)

    def markers_on(self, width: int) -> list[tuple[int, float, float]]:
        """For each milestone: its number, its position on an axis, and a position where its label overlaps no
        other."""
        markers = []
        label_x = -math.inf
        for index, (number, event) in enumerate(self.milestones, start=1):
            rightmost = width - _AXIS_MARGIN - _MARKER_WIDTH * (len(self.milestones) - index)
            label_x = min(max(self._x(event, width), label_x + _MARKER_WIDTH), rightmost)
            markers.append((number, self._x(event, width), label_x))
        return markers

    def outages_on(self, width: int) -> list[tuple[float, float]]:
        """The spans of an axis from a fault to the next ``service back``, or to its end if the service stayed down."""
        spans = []
        fault = None
        for _, event in self.timeline:
            if event.kind == "fault" and fault is None:
                fault = event
            elif event.kind == "service back" and fault is not None:
                spans.append((self._x(fault, width), self._x(event, width)))
                fault = None

        if fault and self.diagnosis and not spans:
            spans.append((self._x(fault, width), width - _AXIS_MARGIN))
        return spans

    def _x(self, event: Event, width: int) -> float:
        first = self.timeline[0][1].time
        last = self.timeline[-1][1].time
        share = (event.time - first) / (last - first) if last > first else 0
        return round(_AXIS_MARGIN + share * (width - 2 * _AXIS_MARGIN), 1)

    def offset(self, time: datetime) -> str:
        seconds = (time - (self.fault.time if self.fault else self.drill.started)).total_seconds()
        if not seconds:
            return "0"
        return f"{'-' if seconds < 0 else '+'}{labels.seconds(abs(seconds))}"

    @staticmethod
    def clock(time: datetime) -> str:
        return time.astimezone(UTC).strftime("%H:%M:%S")

    @staticmethod
    def late(step: Step) -> bool:
        return step.target is not None and step.duration is not None and step.duration > step.target

    @staticmethod
    def label(objective: Objective) -> str:
        if objective.name in {"rto", "rpo"}:
            return objective.name.upper()
        return objective.name.replace("_", " ")

    @staticmethod
    def target(objective: Objective) -> str:
        relation = {"<=": "≤", ">=": "≥"}.get(objective.relation, objective.relation)
        return f"{relation} {objective.limit:.10g} {objective.unit}"

    @staticmethod
    def measured(objective: Objective) -> str:
        """The interval, rounded outwards, so that it still holds the true value."""
        if objective.lo is None:
            return "not measured"
        return f"[{_bound(objective.lo, ROUND_FLOOR)}, {_bound(objective.hi, ROUND_CEILING)}] {objective.unit}"

    @staticmethod
    def gauge(objective: Objective) -> tuple[float, ...]:
        """The positions of lo, hi and the limit on a bar of 220 units; empty without a measurement."""
        if objective.lo is None:
            return ()
        values = (objective.lo, math.inf if objective.hi is None else objective.hi, objective.limit)
        scale = max(filter(math.isfinite, values), default=0) or 1
        return tuple(round(min(max(value / scale * 200, 1), 220), 1) for value in values)

    @classmethod
    def prose(cls, value: Any) -> str:
        """Formats the details of a step as text instead of JSON."""
        # Of an experiment.
        if isinstance(value, dict) and {"phase", "ended", "ok", "said"} <= value.keys():
            outcome = "" if value["ok"] else ", failed"
            return f"{value['phase']} (until {value['ended']} s{outcome}): {value['said']}".removesuffix(
                ": "
            )

        if isinstance(value, dict):
            texts = {key: cls.prose(item) for key, item in value.items()}
            return ", ".join(
                f"{key} ({text})" if isinstance(value[key], dict | list) else f"{key}: {text}"
                for key, text in texts.items()
                if text
            )

        if isinstance(value, list):
            return ("\n" if value and isinstance(value[0], dict) else "; ").join(
                map(cls.prose, value)
            )
        if isinstance(value, bool):
            return "yes" if value else "no"
        if value is None:
            return ""

        return str(round(value, 4) if isinstance(value, float) else value)


def _urgency(verdict: Verdict) -> int:
    if verdict is Verdict.PASSED:
        return len(WORST_FIRST)
    return WORST_FIRST.index(verdict)


def _select(rows: Iterable[_Row], limit: int, priority: Callable[[_Row], Any]) -> list[_Row]:
    """Returns the ``limit`` rows that sort first by ``priority``, in their original order."""
    chosen = sorted(enumerate(rows), key=lambda pair: priority(pair[1]))[:limit]
    return [row for _, row in sorted(chosen, key=lambda pair: pair[0])]


def _bound(value: float | None, rounding: str) -> str:
    if value is None or not math.isfinite(value):
        return "unbounded"
    thousandths = (Decimal(repr(value)) * 1000).to_integral_value(rounding)
    return f"{(thousandths / 1000).normalize():f}"
