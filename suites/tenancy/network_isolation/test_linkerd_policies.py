"""The policies of Linkerd."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.linkerd import checks as linkerd

test_linkerd_policies_apply = include(linkerd.check_policies)
