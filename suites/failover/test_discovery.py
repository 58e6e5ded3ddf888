"""Service discovery and reachability across the clusters of a fleet. Read-only."""

import pytest

from pytest_k8sha.disaster_recovery.multicluster.federation import Plan
from pytest_k8sha.disaster_recovery.multicluster.overview import Overview
from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import endpoints, service_dns
from pytest_k8sha.systems.mcs_api import checks as multicluster_services


@pytest.fixture(scope="module")
def leads(federation_plan: Plan) -> list[service_dns.ResolvedName]:
    """The addresses that the name of each declared service resolves to."""
    return service_dns.resolve_services(federation_plan)


@pytest.fixture(scope="module")
def visits(fleet_overview: Overview, leads: list[service_dns.ResolvedName]) -> list[endpoints.EndpointReplies]:
    """The replies of every endpoint."""
    return endpoints.query_endpoints(fleet_overview, leads)


test_names = include(service_dns.check_dns)  # FLT-DNS-001
test_health = include(endpoints.judge_health)  # FLT-NET-001
test_latency = include(endpoints.judge_latency)  # FLT-NET-002
test_exports = include(multicluster_services.check_exports)  # FLT-MCS-001
test_imports = include(multicluster_services.check_imports)  # FLT-MCS-002
