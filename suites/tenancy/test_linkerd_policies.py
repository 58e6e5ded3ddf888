"""The policies of Linkerd."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.linkerd import checks

test_linkerd_policies_apply = include(checks.check_policies)  # TEN-LKD-001
