"""The history as JSON data, for `k8sha history --json`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.cases import Case
    from pytest_k8sha.nightly.history.fault_table.table import Cell, Row
    from pytest_k8sha.nightly.history.model import Expiry, FixTimes, History, Point


def as_json(history: History) -> dict[str, Any]:
    """Returns the history as JSON-serializable data."""
    selection = {
        "teams": history.teams,
        "namespaces": history.namespaces,
        "hidden_problems": history.hidden,
    }
    notes = [*history.notes, *history.faults.notes]
    if history.copy_notice:
        notes.append(history.copy_notice)

    return {
        "version": 1,
        "filter": selection,
        "nights": list(map(_night, history.points)),
        "open": [_open_case(case, history) for case in history.open],
        "closed": list(map(_case, history.closed)),
        "time_to_fix": _time_to_fix(history),
        "expiring_exceptions": [_expiry(expiry) for expiry in history.expiring],
        "services": [_service(row) for row in history.faults.rows],
        "notes": notes,
    }


def _open_case(case: Case, history: History) -> dict[str, Any]:
    return _case(case) | {"accepted_until": history.accepted.get(case)}


def _time_to_fix(history: History) -> dict[str, Any]:
    overall, by_severity, by_team = history.fix_times()
    data = _times(overall)
    data["by_severity"] = {times.group: _times(times) for times in by_severity}
    data["by_team"] = {times.group: _times(times) for times in by_team}
    return data


def _expiry(expiry: Expiry) -> dict[str, Any]:
    data = expiry.rule.model_dump(mode="json")
    data["days_left"] = expiry.days_left
    data["problems"] = [case.id for case in expiry.cases]
    return data


def _service(row: Row) -> dict[str, Any]:
    return {
        "cluster": row.cluster,
        "workload": str(row.workload),
        "namespace": row.workload.namespace,
        "team": row.team,
        "faults": {cell.fault: _cell(cell) for cell in row.cells},
    }


def _night(point: Point) -> dict[str, Any]:
    """Returns the counts of a night. A night without data has null for each."""
    night = {
        "name": point.name or None,
        "started": point.time.isoformat(timespec="seconds"),
        "days": point.days,
        "missing_clusters": point.missing,
    }
    if point.counts is None:
        return night | {"open": None, "new": None, "fixed": None, "counts": None}

    counts = [
        {"team": team, "severity": severity, "evaluated": evaluated, "problems": count}
        for (team, severity, evaluated), count in sorted(point.counts.items())
    ]
    return night | {"open": point.total(), "new": point.new, "fixed": point.fixed, "counts": counts}


def _case(case: Case) -> dict[str, Any]:
    return {
        "id": case.id,
        "title": case.title,
        "cluster": case.cluster,
        "object": case.object,
        "namespace": case.namespace,
        "team": case.team,
        "severity": case.severity,
        "suggestion": case.suggestion,
        "state": case.state,
        "reason": case.reason,
        "new": case.new,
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
