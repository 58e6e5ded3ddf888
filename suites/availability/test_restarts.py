"""Whether each running workload would start again."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.rules.workloads.model import Inventory
    from pytest_k8sha.rules.workloads.restarts.registries import Registries
    from pytest_k8sha.suites.availability import restarts as checks


@pytest.fixture
def restarts(
    cluster: Cluster,
    namespaces: list[str],
    _read_inventory: Callable[[Cluster, list[str]], Inventory],
) -> checks.Restarts:
    """Does not use the fixture ``inventory``, which skips a namespace that has only CronJobs."""
    from pytest_k8sha.suites.availability import restarts as checks

    return checks.Restarts(cluster, _read_inventory(cluster, namespaces), namespaces)


@pytest.fixture
def registries(request: pytest.FixtureRequest) -> Registries:
    from pytest_k8sha.suites.availability import restarts as checks

    return checks.allowed_registries(request.config.getoption("k8sha_check_registry", None) or ())


test_referenced_objects_exist = bundled_test("AVL-STA-001")
test_referenced_secrets_exist = bundled_test("AVL-STA-002")
test_pull_secrets_exist = bundled_test("AVL-STA-003")
test_built_in_admission_accepts_new_pods = bundled_test("AVL-STA-004")
test_policies_accept_new_pods = bundled_test("AVL-STA-005")
test_a_node_matches = bundled_test("AVL-STA-006")
test_another_node_has_room = bundled_test("AVL-STA-007")
test_no_cycle_stops_a_cold_start = bundled_test("AVL-STA-008")
test_registries_have_the_images = bundled_test("AVL-STA-009")
test_new_nodes_match_their_pool = bundled_test("AVL-STA-010")
