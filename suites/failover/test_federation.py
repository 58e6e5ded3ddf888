"""The trials of the federation engine that the federation plan names. They need a hub and two members."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.failover import federation_trials
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha.experiments.federation.engines import FederationEngine


@pytest.fixture(scope="module")
def member_loss(federation_engine: FederationEngine) -> federation_trials.MemberLoss:
    """One outage for both checks."""
    return federation_trials.lose_member(federation_engine)


test_objects_reach_the_chosen_clusters = include(federation_trials.check_placement)
test_replicas_are_divided_by_cluster_weight = include(federation_trials.check_weights)
test_a_direct_change_in_a_member_is_reverted = include(federation_trials.check_drift)
test_exported_services_have_endpoints_in_other_clusters = include(federation_trials.check_discovery)
test_member_loss = include(federation_trials.check_member_loss)
test_member_return = include(federation_trials.check_member_return)
test_hub_loss = include(federation_trials.check_hub_loss)
