"""The trials of the federation engine that the federation plan names. They need a hub and two members."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import federation_trials

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine


@pytest.fixture(scope="module")
def member_loss(federation_engine: FederationEngine) -> federation_trials.MemberLoss:
    """One outage for both checks."""
    return federation_trials.lose_member(federation_engine)


test_placement = include(federation_trials.check_placement)
test_weights = include(federation_trials.check_weights)
test_drift = include(federation_trials.check_drift)
test_discovery = include(federation_trials.check_discovery)
test_member_loss = include(federation_trials.check_member_loss)
test_member_return = include(federation_trials.check_member_return)
test_hub_loss = include(federation_trials.check_hub_loss)
