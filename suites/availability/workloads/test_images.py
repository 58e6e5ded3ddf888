"""Images that cannot be pulled. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads.pod_specs import images

test_images_can_be_pulled = include(images.check_image_pulls)
