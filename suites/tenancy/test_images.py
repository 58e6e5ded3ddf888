"""Private images that a node has cached."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import images

test_private_images_are_private = include(images.judge_private)
