"""Private images that a node has cached."""

from pytest_k8sha.checks.tenancy.pod_isolation import images
from pytest_k8sha.core.catalogue.declaration import include

test_other_tenants_cannot_run_a_cached_private_image = include(images.judge_private)
