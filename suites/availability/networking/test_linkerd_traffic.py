"""The routes of Linkerd."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.linkerd import checks as linkerd

test_linkerd_routes_have_backends = include(linkerd.check_traffic)
