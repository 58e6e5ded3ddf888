"""Finds the keyword arguments that have no effect. Any unknown one becomes a value of the chart."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable
from difflib import get_close_matches
from pathlib import Path

from pytest_k8sha.clusters.verbs.apply_arguments import MISSPELLING, not_mentioned
from pytest_k8sha.core.assertions import caller
from pytest_k8sha.core.errors import UsageError

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def check_keywords(
    method: Callable[..., object], keywords: Iterable[str], charts: Iterable[Path]
) -> None:
    """Raises `UsageError` for a misspelt parameter of the method, and warns about other values that no chart uses."""
    unused = list(keywords)
    for chart in charts:
        unused = not_mentioned(unused, chart)

    parameters = inspect.signature(method).parameters.values()
    names = [each.name for each in parameters if each.kind is each.KEYWORD_ONLY]
    for name in unused:
        intended = get_close_matches(name, names, n=1, cutoff=MISSPELLING)
        if intended:
            raise UsageError(
                f"neither `{method.__name__}` nor the chart uses this argument",
                value=name,
                remedy=f"write {intended[0]}=…, or remove the argument",
            )

    if unused:
        caller.warn(f"no file of the chart mentions these values: {', '.join(unused)}")
