"""The routes of Linkerd."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.linkerd import checks as linkerd

test_linkerd_routes_have_backends = include(linkerd.check_traffic)
