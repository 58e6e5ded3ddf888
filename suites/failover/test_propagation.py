"""How changes reach every cluster of a fleet. Each cluster gets a namespace of the run's own, and no pod."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import propagation

if TYPE_CHECKING:
    from pytest_k8sha import Fleet
    from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine
    from pytest_k8sha.disaster_recovery.multicluster.federation import Plan
    from pytest_k8sha.disaster_recovery.multicluster.propagation import PropagationResult


@pytest.fixture(scope="module")
def propagation_trial(
    fleet: Fleet, federation_engine: FederationEngine, federation_plan: Plan
) -> Iterator[PropagationResult]:
    """One trial for all checks of this file."""
    from pytest_k8sha.disaster_recovery.multicluster import propagation

    with propagation.trial(federation_engine, fleet, federation_plan.propagation) as seen:
        yield seen


test_a_change_reaches_every_cluster_in_time = include(propagation.judge_arrival)
test_each_cluster_has_exactly_its_declared_objects = include(propagation.judge_exactness)
test_no_controller_reverts_a_change = include(propagation.judge_steadiness)
test_a_deletion_reaches_every_cluster_in_time = include(propagation.check_removal)
