"""Checks and corrects the metrics that a file stores about its improvements."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import reduce
from operator import getitem
from typing import TYPE_CHECKING, Any, get_args

from pytest_k8sha.core.plan_file import plain_text
from pytest_k8sha.drills.continuity.editing import edited
from pytest_k8sha.drills.continuity.improvements import Improvement, Status, Tracking

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.models.impact_analysis.documents import Document

_FIGURE = re.compile(r"(\d+(?:\.(\d+))?)(\s*(?:%|d|days?|天)?)", re.ASCII)
"""Matches a value such as ``33.3%`` or ``5.7 days``. The groups are the number, its decimals and its unit."""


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
            yield from _outdated_counts(name, value, figure)
        elif figure is not None:
            corrected = _corrected(value, figure)
            if corrected != value:
                yield ("metrics", name), value, corrected


def _outdated_counts(
    name: str, stored: Any, counts: Counter[str]
) -> Iterator[tuple[tuple[str, ...], Any, Any]]:
    """Like `outdated`, for a metric with a count for each category or priority."""
    if not stored or not isinstance(stored, dict):
        return

    # The file's own spelling of a key comes last, so it is kept.
    keys = {plain_text(key): key for key in (*counts, *stored)}
    for text, key in keys.items():
        value = stored.get(key, 0)
        corrected = _corrected(value, counts[text])
        if corrected != value:
            yield ("metrics", name, key), value, corrected


def _figures(improvements: Sequence[Improvement]) -> dict[str, Any]:
    """Computes the metrics by name. A metric is left out if there is no data for it."""
    statuses = Counter(entry.status for entry in improvements)
    categories = [plain_text(entry.category) for entry in improvements]
    figures: dict[str, Any] = {
        "total_improvements": len(improvements),
        "by_category": Counter(category for category in categories if category),
        "by_priority": Counter(entry.priority for entry in improvements if entry.priority),
    }
    for status in get_args(Status):
        figures[status.replace("-", "_")] = statuses[status]

    if improvements:
        figures["completion_rate"] = 100 * statuses["completed"] / len(improvements)

    days = []
    for entry in improvements:
        if entry.status == "completed" and entry.completed_at and entry.created_at:
            days.append((entry.completed_at - entry.created_at).days)
    if days:
        figures["average_completion_time"] = sum(days) / len(days)

    return figures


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
