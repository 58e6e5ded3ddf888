"""The load balancer in front of the API servers."""

from pytest_k8sha.checks.availability.control_plane import virtual_address
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.haproxy import checks as haproxy
from pytest_k8sha.systems.keepalived import checks as keepalived

test_haproxy_configuration = include(haproxy.check_configuration)
test_keepalived_configuration = include(keepalived.check_configuration)
test_the_virtual_ip_has_one_holder = include(virtual_address.check_holder)
test_the_virtual_ip_fails_over = include(virtual_address.check_move)
