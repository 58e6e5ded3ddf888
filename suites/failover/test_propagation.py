"""How changes reach every cluster of a fleet. Each cluster gets a namespace of the run's own, and no pod."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha import Fleet
    from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine
    from pytest_k8sha.disaster_recovery.multicluster.federation import Plan
    from pytest_k8sha.disaster_recovery.multicluster.propagation import PropagationResult


@pytest.fixture(scope="module")
def course(
    fleet: Fleet, federation_engine: FederationEngine, federation_plan: Plan
) -> Iterator[PropagationResult]:
    """One trial for all checks of this file."""
    from pytest_k8sha.disaster_recovery.multicluster import propagation

    with propagation.trial(federation_engine, fleet, federation_plan.propagation) as seen:
        yield seen


test_arrival = bundled_test("FLT-PRO-001")
test_exactness = bundled_test("FLT-PRO-002")
test_steadiness = bundled_test("FLT-PRO-003")
test_removal = bundled_test("FLT-PRO-004")
