"""Private images that a node has cached."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import images

test_other_tenants_cannot_run_a_cached_private_image = include(images.judge_private)
