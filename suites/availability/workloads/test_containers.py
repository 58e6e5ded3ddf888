"""Pods: probes, shutdown, resources, images. Read-only."""

from pytest_k8sha.checks.availability.workloads.pod_specs import (
    container_probes,
    container_shutdown,
    containers,
)
from pytest_k8sha.core.catalogue.declaration import include

test_serving_containers_are_probed = include(container_probes.check_probes)
test_liveness_and_readiness_probes_differ = include(container_probes.check_distinct_probes)
test_pods_shut_down_gracefully = include(container_shutdown.check_shutdown)
test_resources_are_declared = include(containers.check_resources)
test_images_are_pinned = include(containers.check_image_tags)
