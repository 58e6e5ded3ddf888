"""A service mesh moves traffic between its clusters."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import mesh_failover
from pytest_k8sha.systems.istio import failover_checks as istio

test_istio_can_fail_over = include(istio.check_localities)  # FLT-IST-001
test_istio_gateways_forward = include(istio.check_east_west_gateways)  # FLT-IST-002
test_traffic_moves_to_another_cluster = include(mesh_failover.check_failover)  # FLT-MSH-001
