"""Differences between the clusters of a fleet. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.failover import fleet_drift, replica_credentials
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha.plugin.session import Session


@pytest.fixture
def declared_primaries(_k8sha: Session) -> dict[str, str]:
    """The primary of each cluster that is declared as a standby."""
    return _k8sha.primaries


@pytest.fixture
def namespaces(request: pytest.FixtureRequest) -> list[str]:
    """The namespaces whose databases are compared; empty for all non-system namespaces."""
    from pytest_k8sha.plugin.recording.teams import namespaces_of_test

    return namespaces_of_test(request)


test_shared_objects_are_identical_in_all_clusters = include(fleet_drift.check_drift)
test_a_replicated_database_has_the_same_credentials = include(replica_credentials.check_credentials)
