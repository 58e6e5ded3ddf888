"""A service mesh moves traffic between its clusters."""

from pytest_k8sha.checks.failover import mesh_failover
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.istio import failover_checks as istio_failover_checks

test_istio_can_fail_over = include(istio_failover_checks.check_localities)
test_istio_gateways_forward = include(istio_failover_checks.check_east_west_gateways)
test_traffic_moves_to_another_cluster = include(mesh_failover.check_failover)
