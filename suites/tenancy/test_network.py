"""Network isolation: real packets between real pods, on each path with the policies and without."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.tenancy.network.survey import Survey, clear
from pytest_k8sha.rules.tenancy.network.survey import survey as run_survey
from pytest_k8sha.suites.tenancy import network, network_policies, pod_startup_window, written_connections

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Tenant


@pytest.fixture(scope="module")
def survey(cluster: Cluster, tenants: list[Tenant]) -> Iterator[Survey]:
    """Starts probe pods for every tenant on every node and records what they reach, once for this file."""
    result = run_survey(cluster, tenants)
    yield result
    clear(cluster, result)


test_a_tenant_reaches_itself = include(network.same_tenant)  # TEN-NET-001
test_tenants_do_not_reach_each_other = include(network.cross_tenant)  # TEN-NET-002
test_nobody_gets_in_undeclared = include(network.into_tenants)  # TEN-NET-003
test_every_node_enforces = include(network.every_node)  # TEN-NET-004
test_names_can_be_asked_for = include(network.name_service)  # TEN-NET-005
test_nothing_leaves_undeclared = include(network.out_of_tenants)  # TEN-NET-006
test_the_machinery_is_out_of_reach = include(network.infrastructure)  # TEN-NET-007
test_the_api_server_is_declared = include(network.api_server)  # TEN-NET-008
test_the_first_moments_of_a_pod = include(pod_startup_window.check_window)  # TEN-NET-009
test_policy_and_network_agree = include(network.whole_table)  # TEN-NET-010
test_visitors_reach_what_is_meant = include(network.visitors)  # TEN-NET-011
test_destinations_are_reached_and_nothing_else = include(network.destinations)  # TEN-NET-012
test_policies_are_enforced_in_time = include(network_policies.check_times)  # TEN-NET-013
test_the_first_moments_of_a_pod_alone = include(pod_startup_window.check_alone)  # TEN-NET-014
test_written_policies_separate_tenants = include(written_connections.judge_written)  # TEN-NET-015
