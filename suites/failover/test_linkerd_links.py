"""The Links of Linkerd."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.linkerd import checks

test_linkerd_links_mirror_services = include(checks.check_links)  # FLT-LKD-001
