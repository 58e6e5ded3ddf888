"""Service discovery and reachability across the clusters of a fleet. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.failover import endpoints, service_dns
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.mcs_api import checks as mcs_api

if TYPE_CHECKING:
    from pytest_k8sha.experiments.federation.plan import Plan
    from pytest_k8sha.models.fleet.overview import Overview


@pytest.fixture(scope="module")
def resolved_names(federation_plan: Plan) -> list[service_dns.ResolvedName]:
    """The addresses that the name of each declared service resolves to."""
    return service_dns.resolve_services(federation_plan)


@pytest.fixture(scope="module")
def endpoint_replies(
    fleet_overview: Overview, resolved_names: list[service_dns.ResolvedName]
) -> list[endpoints.EndpointReplies]:
    """The replies of every endpoint."""
    return endpoints.query_endpoints(fleet_overview, resolved_names)


test_each_service_name_resolves_to_a_serving_cluster = include(service_dns.check_dns)
test_endpoints_respond_with_a_valid_certificate = include(endpoints.judge_health)
test_endpoints_respond_in_time = include(endpoints.judge_latency)
test_each_service_export_is_valid = include(mcs_api.check_exports)
test_each_service_import_lists_the_exporting_clusters = include(mcs_api.check_imports)
