"""How changes reach every cluster of a fleet. Each cluster gets a namespace of the run's own, and no pod."""

from collections.abc import Iterator

import pytest

from pytest_k8sha import Fleet
from pytest_k8sha.disaster_recovery.multicluster import propagation
from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine
from pytest_k8sha.disaster_recovery.multicluster.federation import Plan
from pytest_k8sha.disaster_recovery.multicluster.propagation import PropagationResult
from pytest_k8sha.rules.catalogue import include


@pytest.fixture(scope="module")
def course(fleet: Fleet, federation_engine: FederationEngine, federation_plan: Plan) -> Iterator[PropagationResult]:
    """One trial for all checks of this file."""
    with propagation.trial(federation_engine, fleet, federation_plan.propagation) as seen:
        yield seen


test_arrival = include(propagation.judge_arrival)  # FLT-PRO-001
test_exactness = include(propagation.judge_exactness)  # FLT-PRO-002
test_steadiness = include(propagation.judge_steadiness)  # FLT-PRO-003
test_removal = include(propagation.check_removal)  # FLT-PRO-004
