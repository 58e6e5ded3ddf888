"""The copies and monitors of storage systems are spread over nodes and zones."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.longhorn import placement as longhorn_placement
from pytest_k8sha.systems.rook import checks as rook

test_ceph_has_enough_failure_domains = include(rook.check_failure_domains)
test_longhorn_replicas_are_spread = include(longhorn_placement.check_placement)
