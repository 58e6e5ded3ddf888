"""Images that cannot be pulled. Read-only."""

from pytest_k8sha.checks.availability.workloads.pod_specs import images
from pytest_k8sha.core.catalogue.declaration import include

test_images_can_be_pulled = include(images.check_image_pulls)
