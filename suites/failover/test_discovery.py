"""Service discovery and reachability across the clusters of a fleet. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.multicluster.federation import Plan
    from pytest_k8sha.disaster_recovery.multicluster.overview import Overview
    from pytest_k8sha.suites.failover import endpoints, service_dns


@pytest.fixture(scope="module")
def leads(federation_plan: Plan) -> list[service_dns.ResolvedName]:
    """The addresses that the name of each declared service resolves to."""
    from pytest_k8sha.suites.failover import service_dns

    return service_dns.resolve_services(federation_plan)


@pytest.fixture(scope="module")
def visits(
    fleet_overview: Overview, leads: list[service_dns.ResolvedName]
) -> list[endpoints.EndpointReplies]:
    """The replies of every endpoint."""
    from pytest_k8sha.suites.failover import endpoints

    return endpoints.query_endpoints(fleet_overview, leads)


test_names = bundled_test("FLT-DNS-001")
test_health = bundled_test("FLT-NET-001")
test_latency = bundled_test("FLT-NET-002")
test_exports = bundled_test("FLT-MCS-001")
test_imports = bundled_test("FLT-MCS-002")
