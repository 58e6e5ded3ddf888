"""A service mesh routes as configured, and does not need its control plane for each request."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability import mesh_traffic
from pytest_k8sha.systems.istio import checks as istio

test_istio_routes_work = include(istio.check_routes)  # AVL-IST-001
test_istio_injects_no_faults = include(istio.check_faults)  # AVL-IST-002
test_shares_match_the_weights = include(mesh_traffic.check_weights)  # AVL-MSH-001
test_traffic_outlives_the_control_plane = include(mesh_traffic.check_control_plane_loss)  # AVL-MSH-002
