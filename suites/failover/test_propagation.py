"""How changes reach every cluster of a fleet. Each cluster gets a namespace of the run's own, and no pod."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.failover import propagation
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha import Fleet
    from pytest_k8sha.experiments.federation.engines import FederationEngine
    from pytest_k8sha.experiments.federation.plan import Plan
    from pytest_k8sha.experiments.federation.propagation import PropagationResult


@pytest.fixture(scope="module")
def propagation_trial(
    fleet: Fleet, federation_engine: FederationEngine, federation_plan: Plan
) -> Iterator[PropagationResult]:
    """One trial for all checks of this file."""
    from pytest_k8sha.experiments.federation import propagation

    with propagation.trial(federation_engine, fleet, federation_plan.propagation) as seen:
        yield seen


test_a_change_reaches_every_cluster_in_time = include(propagation.judge_arrival)
test_each_cluster_has_exactly_its_declared_objects = include(propagation.judge_exactness)
test_no_controller_reverts_a_change = include(propagation.judge_steadiness)
test_a_deletion_reaches_every_cluster_in_time = include(propagation.check_removal)
