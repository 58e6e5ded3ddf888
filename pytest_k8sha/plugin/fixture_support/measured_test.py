"""Tells the measurements of a test which clusters it uses, and whether they need a fault."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.measured_test import running_test
from pytest_k8sha.plugin.item_state import case_of, is_search

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.api.cluster import Cluster


def begin(item: pytest.Item) -> None:
    case = case_of(item)
    running_test.clusters = partial(_clusters_of, item)
    running_test.has_measured_fault = False
    running_test.needs_fault = case is None or not (case.spec or is_search(item))


def _clusters_of(item: pytest.Item) -> list[Cluster]:
    """Returns the clusters of the fixtures that are set up by now."""
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.fleet import Fleet

    clusters: list[Cluster] = []
    fixtures = getattr(item, "funcargs", None) or {}
    for value in fixtures.values():
        if isinstance(value, Fleet):
            clusters += value.values()
        elif isinstance(value, Cluster):
            clusters.append(value)
    return list(dict.fromkeys(clusters))
