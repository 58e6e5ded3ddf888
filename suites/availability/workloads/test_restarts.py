"""Whether each running workload would start again."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.availability.node_pools import checks as new_nodes
from pytest_k8sha.checks.availability.restarts import checks
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.checks.availability.restarts.registries import Registries
    from pytest_k8sha.models.workloads.model import Inventory


@pytest.fixture
def restarts(
    cluster: Cluster,
    namespaces: list[str],
    _readable_inventory: Inventory,
) -> checks.Restarts:
    """Does not use the fixture ``inventory``, which skips a namespace that has only CronJobs."""
    return checks.Restarts(cluster, _readable_inventory, namespaces)


@pytest.fixture
def registries(request: pytest.FixtureRequest) -> Registries:
    return checks.allowed_registries(request.config.getoption("k8sha_check_registry", None) or ())


test_referenced_objects_exist = include(checks.check_objects)
test_referenced_secrets_exist = include(checks.check_secrets)
test_pull_secrets_exist = include(checks.check_pull_secrets)
test_built_in_admission_accepts_new_pods = include(checks.check_built_in_admission)
test_policies_accept_new_pods = include(checks.check_policies)
test_each_workload_has_a_matching_node = include(checks.check_matching_nodes)
test_each_replica_fits_on_another_node = include(checks.check_room)
test_no_cycle_stops_a_cold_start = include(checks.check_cold_start)
test_registries_have_the_images = include(checks.check_images)
test_new_nodes_match_their_pool = include(new_nodes.check_new_nodes)
