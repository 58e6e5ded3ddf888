"""Network isolation: real packets between real pods, on each path with the policies and without."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.tenancy.network_isolation import (
    network,
    pod_startup_window,
    timing,
    written_connections,
)
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Tenant
    from pytest_k8sha.checks.tenancy.network_isolation.survey import Survey


@pytest.fixture(scope="module")
def survey(cluster: Cluster, tenants: list[Tenant]) -> Iterator[Survey]:
    """Starts probe pods for every tenant on every node and records what they reach, once for this file."""
    from pytest_k8sha.checks.tenancy.network_isolation.survey import clear
    from pytest_k8sha.checks.tenancy.network_isolation.survey import survey as run_survey

    result = run_survey(cluster, tenants)
    yield result
    clear(cluster, result)


test_a_tenant_reaches_itself = include(network.same_tenant)
test_tenants_do_not_reach_each_other = include(network.cross_tenant)
test_ingress_needs_a_policy = include(network.into_tenants)
test_isolation_is_enforced_on_every_node = include(network.every_node)
test_tenants_can_query_the_cluster_dns = include(network.name_service)
test_egress_needs_a_policy = include(network.out_of_tenants)
test_tenants_reach_no_kubelet_etcd_or_metadata_service = include(network.infrastructure)
test_api_server_access_needs_a_policy = include(network.api_server)
test_a_new_pod_is_isolated_from_the_first_packet = include(pod_startup_window.check_window)
test_real_connections_match_the_policies = include(network.whole_table)
test_declared_clients_reach_only_their_ports = include(network.visitors)
test_egress_reaches_only_declared_destinations = include(network.destinations)
test_policies_are_enforced_in_time = include(timing.check_times)
test_a_new_pod_is_isolated_by_its_own_policies = include(pod_startup_window.check_alone)
test_no_policy_allows_traffic_between_tenants = include(written_connections.judge_written)
