"""Network isolation: real packets between real pods, on each path with the policies and without."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.network_isolation import (
    network,
    network_policies,
    pod_startup_window,
    written_connections,
)

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Tenant
    from pytest_k8sha.suites.tenancy.network_isolation.survey import Survey


@pytest.fixture(scope="module")
def survey(cluster: Cluster, tenants: list[Tenant]) -> Iterator[Survey]:
    """Starts probe pods for every tenant on every node and records what they reach, once for this file."""
    from pytest_k8sha.suites.tenancy.network_isolation.survey import clear
    from pytest_k8sha.suites.tenancy.network_isolation.survey import survey as run_survey

    result = run_survey(cluster, tenants)
    yield result
    clear(cluster, result)


test_a_tenant_reaches_itself = include(network.same_tenant)
test_tenants_do_not_reach_each_other = include(network.cross_tenant)
test_nobody_gets_in_undeclared = include(network.into_tenants)
test_every_node_enforces = include(network.every_node)
test_names_can_be_asked_for = include(network.name_service)
test_nothing_leaves_undeclared = include(network.out_of_tenants)
test_the_machinery_is_out_of_reach = include(network.infrastructure)
test_the_api_server_is_declared = include(network.api_server)
test_the_first_moments_of_a_pod = include(pod_startup_window.check_window)
test_policy_and_network_agree = include(network.whole_table)
test_visitors_reach_what_is_meant = include(network.visitors)
test_destinations_are_reached_and_nothing_else = include(network.destinations)
test_policies_are_enforced_in_time = include(network_policies.check_times)
test_the_first_moments_of_a_pod_alone = include(pod_startup_window.check_alone)
test_written_policies_separate_tenants = include(written_connections.judge_written)
