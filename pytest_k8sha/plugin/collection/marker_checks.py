"""Finds markers of this plugin that would have no effect. pytest itself accepts any name and any arguments."""

from __future__ import annotations

from difflib import get_close_matches

import pytest

_PRECONDITIONS = ("k8sha_impact", "k8sha_requires", "k8sha_clusters")


def check_markers(item: pytest.Item, *, uses_plugin: bool) -> None:
    """Raises ``pytest.UsageError`` for a misspelt marker, and warns about one that does not apply to the test."""
    lines = item.config.getini("markers")
    registered = [line.partition(":")[0].partition("(")[0].strip() for line in lines]
    for marker in item.iter_markers():
        if marker.name.startswith("k8sha_") and marker.name not in registered:
            _refuse_misspelling(item, marker.name)

    # The marker of a class or a module may be meant for its other tests.
    is_check = hasattr(getattr(item, "obj", None), "__k8sha_check__")
    for marker in item.own_markers:
        if marker.name not in _PRECONDITIONS:
            continue

        if is_check:
            warn(item, f"the marker {marker.name} has no effect; pass its value to @check")
        elif not uses_plugin:
            warn(item, f"the marker {marker.name} has no effect without `cluster` or `fleet`")


def _refuse_misspelling(item: pytest.Item, name: str) -> None:
    # A project may have its own markers with this prefix.
    similar = get_close_matches(name, [*_PRECONDITIONS, "k8sha_search"], n=1, cutoff=0.85)
    if name == "k8sha_chaos":
        similar = ["chaos"]
    if similar:
        raise pytest.UsageError(f"{item.nodeid}: there is no marker {name}; use {similar[0]}")


def warn(item: pytest.Item, problem: str) -> None:
    """Reports a warning during collection."""
    try:
        item.warn(pytest.PytestWarning(problem))
    except pytest.PytestWarning:
        # `-W error` raised it, which during collection would be an internal error of pytest.
        raise pytest.UsageError(f"{item.nodeid}: {problem}") from None
