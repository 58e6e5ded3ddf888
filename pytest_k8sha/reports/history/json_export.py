"""The history as JSON data, for `k8sha history --json`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pytest_k8sha.reports.fault_table.table import Cell
    from pytest_k8sha.reports.history.model import FixTimes, History, Point
    from pytest_k8sha.reports.history.tracker import Case


def as_json(history: History) -> dict[str, Any]:
    overall, by_severity, by_team = history.fix_times()
    return {
        "version": 1,
        "filter": {
            "teams": history.teams,
            "namespaces": history.namespaces,
            "hidden_problems": history.hidden,
        },
        "nights": [_night(point) for point in history.points],
        "open": [
            _case(case) | {"accepted_until": history.accepted.get(case)} for case in history.open
        ],
        "closed": [_case(case) for case in history.closed],
        "time_to_fix": {
            **_times(overall),
            "by_severity": {times.group: _times(times) for times in by_severity},
            "by_team": {times.group: _times(times) for times in by_team},
        },
        "expiring_exceptions": [
            e.rule.model_dump(mode="json")
            | {"days_left": e.days_left, "problems": [case.id for case in e.cases]}
            for e in history.expiring
        ],
        "services": [
            {
                "cluster": row.cluster,
                "workload": str(row.workload),
                "namespace": row.workload.namespace,
                "team": row.team,
                "faults": {cell.fault: _cell(cell) for cell in row.cells},
            }
            for row in history.faults.rows
        ],
        "notes": [*history.notes, *history.faults.notes, *filter(None, [history.copy_notice])],
    }


def _night(point: Point) -> dict[str, Any]:
    """A night without data has null for each count."""
    counts = [
        {"team": team, "severity": severity, "evaluated": evaluated, "problems": count}
        for (team, severity, evaluated), count in sorted((point.counts or {}).items())
    ]
    numbers = {"open": point.total(), "new": point.new, "fixed": point.fixed, "counts": counts}
    night = {
        "name": point.name or None,
        "started": point.time.isoformat(timespec="seconds"),
        "days": point.days,
    }
    return {
        **night,
        "missing_clusters": point.missing,
        **(dict.fromkeys(numbers) if point.counts is None else numbers),
    }


def _case(case: Case) -> dict[str, Any]:
    names = (
        "id",
        "title",
        "cluster",
        "object",
        "namespace",
        "team",
        "severity",
        "state",
        "reason",
        "new",
    )
    return {name: getattr(case, name) for name in names} | {
        "since": case.since.isoformat(timespec="seconds"),
        "start_known": case.dated,
        "closed": case.closed and case.closed.isoformat(timespec="seconds"),
    }


def _times(times: FixTimes) -> dict[str, Any]:
    days = {"median_days": times.median, "p90_days": times.p90, "longest_days": times.longest}
    rounded = {name: None if value is None else round(value, 2) for name, value in days.items()}
    return {
        "cases": len(times.days),
        **rounded,
        "unknown_start": times.undated,
        "still_open": times.still_open,
    }


def _cell(cell: Cell) -> dict[str, Any]:
    evidence = cell.evidence
    command = cell.command
    return {
        "state": cell.state,
        "time": evidence and evidence.time.isoformat(timespec="seconds"),
        "by": evidence and evidence.source,
        "run": evidence and evidence.run,
        "detail": evidence and evidence.detail,
        "command": command and command.text,
        "note": command and command.note,
    }
