"""Whether each running workload would start again."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads.inventory import current
from pytest_k8sha.suites.availability import restarts as checks

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.rules.workloads.restarts.registries import Registries


@pytest.fixture
def restarts(cluster: Cluster, namespaces: list[str], _waited_for: dict[str, int]) -> checks.Restarts:
    """Does not use the fixture ``inventory``, which skips a namespace that has only CronJobs."""
    return checks.Restarts(cluster, current(cluster, namespaces, _waited_for), namespaces)


@pytest.fixture
def registries(request: pytest.FixtureRequest) -> Registries:
    return checks.allowed_registries(request.config.getoption("k8sha_check_registry", None) or ())


test_referenced_objects_exist = include(checks.check_objects)  # AVL-STA-001
test_referenced_secrets_exist = include(checks.check_secrets)  # AVL-STA-002
test_pull_secrets_exist = include(checks.check_pull_secrets)  # AVL-STA-003
test_built_in_admission_accepts_new_pods = include(checks.check_built_in_admission)  # AVL-STA-004
test_policies_accept_new_pods = include(checks.check_policies)  # AVL-STA-005
test_a_node_matches = include(checks.check_matching_nodes)  # AVL-STA-006
test_another_node_has_room = include(checks.check_room)  # AVL-STA-007
test_no_cycle_stops_a_cold_start = include(checks.check_cold_start)  # AVL-STA-008
test_registries_have_the_images = include(checks.check_images)  # AVL-STA-009
