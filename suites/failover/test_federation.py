"""The trials of the federation engine that the federation plan names. They need a hub and two members."""

import pytest

from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine
from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import federation_trials


@pytest.fixture(scope="module")
def member_loss(federation_engine: FederationEngine) -> federation_trials.MemberLoss:
    """One outage for both checks."""
    return federation_trials.lose_member(federation_engine)


test_placement = include(federation_trials.check_placement)  # FLT-FED-001
test_weights = include(federation_trials.check_weights)  # FLT-FED-002
test_drift = include(federation_trials.check_drift)  # FLT-FED-005
test_discovery = include(federation_trials.check_discovery)  # FLT-FED-007
test_member_loss = include(federation_trials.check_member_loss)  # FLT-FED-003
test_member_return = include(federation_trials.check_member_return)  # FLT-FED-004
test_hub_loss = include(federation_trials.check_hub_loss)  # FLT-FED-006
