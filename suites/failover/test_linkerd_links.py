"""The Links of Linkerd."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.linkerd import checks as linkerd

test_linkerd_links_mirror_services = include(linkerd.check_links)
