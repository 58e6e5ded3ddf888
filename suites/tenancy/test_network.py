"""Network isolation: real packets between real pods, on each path with the policies and without."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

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


test_a_tenant_reaches_itself = bundled_test("TEN-NET-001")
test_tenants_do_not_reach_each_other = bundled_test("TEN-NET-002")
test_nobody_gets_in_undeclared = bundled_test("TEN-NET-003")
test_every_node_enforces = bundled_test("TEN-NET-004")
test_names_can_be_asked_for = bundled_test("TEN-NET-005")
test_nothing_leaves_undeclared = bundled_test("TEN-NET-006")
test_the_machinery_is_out_of_reach = bundled_test("TEN-NET-007")
test_the_api_server_is_declared = bundled_test("TEN-NET-008")
test_the_first_moments_of_a_pod = bundled_test("TEN-NET-009")
test_policy_and_network_agree = bundled_test("TEN-NET-010")
test_visitors_reach_what_is_meant = bundled_test("TEN-NET-011")
test_destinations_are_reached_and_nothing_else = bundled_test("TEN-NET-012")
test_policies_are_enforced_in_time = bundled_test("TEN-NET-013")
test_the_first_moments_of_a_pod_alone = bundled_test("TEN-NET-014")
test_written_policies_separate_tenants = bundled_test("TEN-NET-015")
