"""Reads and validates the arguments of the marker ``chaos``."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pytest_k8sha.api.chaos import resolve_path
from pytest_k8sha.api.running_test import Wanted
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults import files
from pytest_k8sha.experiments.faults.abort import Abort
from pytest_k8sha.experiments.faults.terms import ANY_NAMESPACE
from pytest_k8sha.experiments.faults.variables import filled_texts
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.plugin.item_state import folders_of, has_chaos_marker

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

KEYS = ("objective", "abort")


def read(item: Any) -> Wanted:
    """Reads the marker ``chaos`` of a test, if it has one. Contacts no cluster.

    Raises `UsageError` for an invalid marker, and `FileProblems` with all validation errors in its files.
    """
    if not has_chaos_marker(item):
        return Wanted()

    marker = item.get_closest_marker("chaos")
    # One on a function overrides that of its class or module, but a second one beside it would be lost.
    if sum(mark.name == "chaos" for mark in item.own_markers) > 1:
        remedy = 'name all files in one: @pytest.mark.chaos("first.yaml", "second.yaml")'
        raise UsageError("a test can have only one marker chaos", remedy=remedy)

    unknown = sorted(set(marker.kwargs) - set(KEYS))
    if unknown:
        raise UsageError(
            "the marker chaos has no such argument", value=", ".join(unknown), allowed=KEYS
        )
    if not marker.args or not all(isinstance(name, str | Path) for name in marker.args):
        raise UsageError("the marker chaos takes paths of experiment files", value=marker.args)

    objective = marker.kwargs.get("objective")
    abort = marker.kwargs.get("abort")
    if objective is not None:
        Objective.parse(objective)

    paths = tuple(resolve_path(folders_of(item), name) for name in marker.args)
    orders = tuple(files.load_for_test(filled_texts(paths, {}, lambda: ANY_NAMESPACE)))
    return Wanted(orders, objective, Abort.parse(abort) if abort is not None else None, paths)
