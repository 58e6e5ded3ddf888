"""The sentences of the history, for the page and the terminal."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.text import noun_for, plural
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.ownership.owners import UNKNOWN

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.cases import Case
    from pytest_k8sha.nightly.history.model import Expiry, FixTimes, History


def team(name: str) -> str:
    return name or UNKNOWN


def days(value: float | None) -> str:
    """Formats a number of days, with one decimal."""
    if value is None:
        return "-"

    rounded = round(value, 1)
    if rounded < 1:
        return "under 1 day"

    return f"{rounded:g} {noun_for(rounded, 'day')}"


def headline(history: History) -> str:
    """Returns a text such as ``12 open problems, 2 critical``."""
    if not history.nights:
        return "No night has data"
    listed = history.listed
    critical = sum(any(case.severity == "critical" for case in parts) for parts in listed)
    suffix = f", {critical:,} critical" if critical else ""
    if history.suggestions:
        suffix += f"; {plural(history.suggestions, 'suggestion')}"
    return plural(len(listed), "open problem") + suffix


def period(history: History) -> str:
    """Says how many nights have data, and from when to when."""
    nights = history.nights
    if not nights:
        return "No record has a verdict of a read-only check, so the number of open problems is unknown."

    dates = " to ".join(
        dict.fromkeys(f"{point.time:%Y-%m-%d}" for point in (nights[0], nights[-1]))
    )
    gaps = f"; {plural(history.gaps, 'night')} without data" if history.gaps else ""
    return f"{plural(len(nights), 'night')} with data, {dates}{gaps}."


def covered(expiry: Expiry) -> str:
    """Counts the open problems and suggestions that an exception covers."""
    suggestions = sum(case.suggestion for case in expiry.cases)
    text = plural(len(expiry.cases) - suggestions, "open problem")
    return f"{text}, {plural(suggestions, 'suggestion')}" if suggestions else text


def changes(history: History) -> str:
    """Counts the problems that are new or were fixed in the last week."""
    if len(history.nights) < 2:
        return "New and fixed problems are shown from the second night on."

    fixed = sum(case.state == "fixed" for case in history.fixed)
    deleted = len(history.fixed) - fixed
    rest = f", {deleted:,} closed because the workload was deleted" if deleted else ""
    return f"In the 7 days up to the last night: {len(history.new):,} new and still open, {fixed:,} fixed{rest}."


def states(history: History) -> str:
    """Counts the open problems in a special state. Empty if there are none."""
    counts = {
        "got worse": history.count("worse"),
        "hidden by another problem": history.count("absorbed"),
        "counted with another that has the same remedy": sum(len(p) - 1 for p in history.listed),
        "no longer evaluated": history.count("not evaluated"),
        "accepted": len(history.accepted),
    }
    parts = [f"{count:,} {label}" for label, count in counts.items() if count]
    if not parts:
        return ""
    return f"Of the open problems: {', '.join(parts)}."


def warnings(history: History) -> list[str]:
    """Returns what makes the current numbers incomplete, and the filters."""
    lines = [history.copy_notice] if history.copy_notice else []
    if history.nights and (last := history.points[-1]).counts is None:
        lines.append(
            f"The latest data is from {history.nights[-1].label} UTC. Later nights have none."
        )
    elif history.nights and last.missing:
        lines.append(f"The last night has no data for {listed(last.missing)}.")

    filters = [f"--team {name}" for name in history.teams] + [
        f"--namespace {name}" for name in history.namespaces
    ]
    if filters:
        lines.append(
            f"Filtered by {' '.join(filters)}, which leaves out {plural(history.hidden, 'open problem')}."
        )
    return lines


def time_to_fix(times: FixTimes) -> str:
    """Says how long fixes took, and how many could not be measured."""
    measured = "no fix with a known start"
    if times.days:
        measured = f"median {days(times.median)}, longest {days(times.longest)}, in {plural(len(times.days), 'case')}"
    undated = (
        f" Not counted: {times.undated:,} fixed with an unknown start." if times.undated else ""
    )
    return f"Time to fix: {measured}.{undated}"


def place(case: Case) -> str:
    """Returns the cluster of a problem. One about a whole run has none."""
    return case.cluster or "across clusters"


def since(case: Case) -> str:
    """Returns the date from which a problem is known to be open."""
    return f"{case.since:%Y-%m-%d}" + ("" if case.dated else " or earlier")


def duration(case: Case) -> str:
    """Returns how long a closed problem was open."""
    if not case.dated or case.closed is None:
        return "start unknown"
    return days((case.closed - case.since).total_seconds() / DAY)


def open_by_team(history: History) -> list[tuple[str, list[int]]]:
    """Returns each team with the number of its open problems, and then their numbers by `History.severities`."""
    rows = []
    for name in history.team_names:
        counts = Counter(case.severity for case in history.open if case.team == name)
        by_severity = [counts[severity] for severity in history.severities]
        rows.append((team(name), [counts.total(), *by_severity]))
    return rows
