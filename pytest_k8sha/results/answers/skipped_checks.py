"""Finds the checks that ``--skip`` left out. They have no result, so only the arguments of a run show them."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.system_checks import built_in_nodes
from pytest_k8sha.core.settings import bundled

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.run_view import RunView


def skipped_checks(model: ReportModel) -> list[str]:
    """Returns the built-in checks that a run left out, unless another run has their results for its clusters."""
    skipped: set[str] = set()
    for run in model.runs:
        deselected = _deselected(run)
        if not deselected:
            continue

        # The results of checks across clusters have no cluster.
        deselected -= {result.check for result in model.results if not result.cluster}
        for cluster in model.clusters:
            if cluster.name in run.clusters:
                skipped |= deselected - {result.check for result in cluster.results}
    return sorted(skipped)


def _deselected(run: RunView) -> set[str]:
    prefixes = tuple(
        _within_suites(argument)
        for previous, argument in pairwise(("", *run.argv))
        if previous == "--deselect" or argument.startswith("--deselect=")
    )
    if not prefixes:
        return set()

    nodes = built_in_nodes([bundled("suites")])
    return {
        check for check, node in nodes.items() if f"{_within_suites(node)}[".startswith(prefixes)
    }


def _within_suites(node_id: str) -> str:
    """Drops the start of a node id, which depends on where the package is installed."""
    return node_id.rpartition("suites/")[2]
