"""A service mesh routes as configured, and does not need its control plane for each request."""

from pytest_k8sha.checks.availability.networking import mesh_traffic
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.istio import checks as istio

test_istio_routes_work = include(istio.check_routes)
test_istio_injects_no_faults = include(istio.check_faults)
test_traffic_is_split_by_weight = include(mesh_traffic.check_weights)
test_traffic_continues_without_the_mesh_control_plane = include(
    mesh_traffic.check_control_plane_loss
)
