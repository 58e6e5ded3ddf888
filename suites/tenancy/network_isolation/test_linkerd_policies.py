"""The policies of Linkerd."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.linkerd import checks as linkerd

test_linkerd_policies_apply = include(linkerd.check_policies)
