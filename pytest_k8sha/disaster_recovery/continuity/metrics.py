"""Checks and corrects the metrics that a file stores about its improvements."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import reduce
from operator import getitem
from typing import TYPE_CHECKING, Any, get_args

from pytest_k8sha.disaster_recovery.continuity.editing import edited
from pytest_k8sha.disaster_recovery.continuity.entries import plain_text
from pytest_k8sha.disaster_recovery.continuity.improvements import Improvement, Status, Tracking

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.disaster_recovery.continuity.documents import Document

_FIGURE = re.compile(r"(\d+(?:\.(\d+))?)(\s*(?:%|d|days?|天)?)", re.ASCII)


def correct(document: Document, tracking: Tracking) -> list[FileProblem]:
    """Writes the correct values to the file, and returns the changes."""
    changes = list(outdated(tracking))
    if changes:
        with edited(document) as data:
            for (*parents, name), _, figure in changes:
                parent = reduce(getitem, parents, data)
                # A number such as 33.30 was read as a string. It stays a number in the file.
                is_number = isinstance(parent.get(name), int | float) and isinstance(figure, str)
                parent[name] = json.loads(figure) if is_number else figure

    return [
        document.problem(field, f"changed from {value} to {figure}")
        for field, value, figure in changes
    ]


def outdated(tracking: Tracking) -> Iterator[tuple[tuple[str, ...], Any, Any]]:
    """Yields each entry of ``metrics`` that does not match the improvements: its field, its value, and the correct
    value in the same format. Ignores unknown metrics."""
    figures = _figures(tracking.improvements)
    for name, value in tracking.metrics.items():
        figure = figures.get(name)
        if isinstance(figure, Counter):
            counts = value if isinstance(value, dict) else {}
            keys = {plain_text(key): key for key in (*figure, *counts)} if counts else {}
            for text, key in keys.items():
                count = _corrected(counts.get(key, 0), figure[text])
                if count != counts.get(key, 0):
                    yield ("metrics", name, key), counts.get(key, 0), count
        elif figure is not None and (new := _corrected(value, figure)) != value:
            yield ("metrics", name), value, new


def _figures(improvements: Sequence[Improvement]) -> dict[str, Any]:
    """Computes the metrics by name. A value is None if there is no data for it."""
    categories = (plain_text(improvement.category) for improvement in improvements)
    statuses = Counter(improvement.status for improvement in improvements)
    days = [
        (improvement.completed_at - improvement.created_at).days
        for improvement in improvements
        if improvement.status == "completed" and improvement.completed_at and improvement.created_at
    ]
    return {
        "total_improvements": len(improvements),
        **{status.replace("-", "_"): statuses[status] for status in get_args(Status)},
        "completion_rate": 100 * statuses["completed"] / len(improvements)
        if improvements
        else None,
        "by_category": Counter(filter(None, categories)),
        "by_priority": Counter(
            improvement.priority for improvement in improvements if improvement.priority
        ),
        "average_completion_time": sum(days) / len(days) if days else None,
    }


def _corrected(value: Any, figure: float) -> Any:
    """Formats ``figure`` with the precision and unit of ``value``: ``4.3 days`` for ``5.7 days``. Returns ``value``
    unchanged if it is ``figure`` rounded up or down, or if its unit is neither percent nor days."""
    match = _FIGURE.fullmatch(str(value))
    if match is None or isinstance(value, bool):
        return value

    digits = len(match[2] or "")
    if abs(float(match[1]) - figure) < 10**-digits:
        return value

    text = f"{figure:.{digits}f}"
    if isinstance(value, str):
        return f"{text}{match[3]}"
    return type(value)(text)
