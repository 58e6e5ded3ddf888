"""Decides when memory is freed in the pytest process that `k8sha run` starts."""

from __future__ import annotations

import gc
import sys
from collections.abc import Generator

import pytest

from pytest_k8sha.plugin.collection.bundled_suites import suite_of
from pytest_k8sha.plugin.session import KEY

MANY_OBJECTS = 1_100_000
"""Collecting garbage costs more than it saves in a process with fewer objects. `k8sha check` on a cluster of 90 pods
reaches about 900,000."""


def pytest_load_initial_conftests() -> None:
    """Collects garbage less often. Imports and parsed documents create many objects, and hardly any cycles."""
    gc.set_threshold(150_000)


@pytest.hookimpl(trylast=True)
def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """pytest keeps each report until the end, but the findings are in the record by now."""
    result = getattr(report, "k8sha", None)
    if result:
        vars(report)["k8sha"] = {**result, "findings": []}


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(
    item: pytest.Item, nextitem: pytest.Item | None
) -> Generator[None, object, object]:
    """Frees memory between two test files."""
    outcome = yield
    if nextitem and nextitem.path != item.path and sys.getallocatedblocks() > MANY_OBJECTS:
        ends_suite = suite_of(nextitem.path) != suite_of(item.path)
        # Reading the attribute would create the fleet.
        fleet = vars(item.config.stash[KEY]).get("fleet", {})
        if ends_suite:
            for cluster in fleet.values():
                cluster.snapshot.release()

        gc.collect(2 if ends_suite else 1)
    return outcome


@pytest.hookimpl(tryfirst=True)
def pytest_unconfigure() -> None:
    """Freezes the heap. Otherwise pytest and then Python scan all objects several times, for up to a second."""
    gc.freeze()
