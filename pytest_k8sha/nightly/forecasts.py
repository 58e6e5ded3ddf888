"""Lists what will be full within a month, whether or not it is a problem yet."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.text import one_line
from pytest_k8sha.models.usage import trend
from pytest_k8sha.models.usage.history import DAYS_LEFT, TABLE

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

HORIZON = 30


def lines(model: ReportModel) -> list[str]:
    """Returns a line for each forecast, the earliest first."""
    forecasts = []
    for result in model.results:
        for row in result.tables.get(TABLE, ()):
            days = row.get(DAYS_LEFT)
            if not isinstance(days, int) or days > HORIZON:
                continue

            figure = f"{row.get('measure')} at {row.get('percent')} %, {row.get('basis')}"
            text = (
                f"TREND {row.get('subject')} on {result.cluster}: {trend.describe(days)} ({figure})"
            )
            forecasts.append((days, one_line(text)))
    return [text for _, text in sorted(forecasts)]
