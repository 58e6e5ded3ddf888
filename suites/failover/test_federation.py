"""The trials of the federation engine that the federation plan names. They need a hub and two members."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.multicluster.engines import FederationEngine
    from pytest_k8sha.suites.failover import federation_trials


@pytest.fixture(scope="module")
def member_loss(federation_engine: FederationEngine) -> federation_trials.MemberLoss:
    """One outage for both checks."""
    from pytest_k8sha.suites.failover import federation_trials

    return federation_trials.lose_member(federation_engine)


test_placement = bundled_test("FLT-FED-001")
test_weights = bundled_test("FLT-FED-002")
test_drift = bundled_test("FLT-FED-005")
test_discovery = bundled_test("FLT-FED-007")
test_member_loss = bundled_test("FLT-FED-003")
test_member_return = bundled_test("FLT-FED-004")
test_hub_loss = bundled_test("FLT-FED-006")
