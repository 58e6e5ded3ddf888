"""Pods: probes, shutdown, resources, images. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads import container_probes, container_shutdown, containers

test_serving_containers_are_probed = include(container_probes.check_probes)  # AVL-PRB-001
test_liveness_is_not_readiness = include(container_probes.check_distinct_probes)  # AVL-PRB-002
test_pods_stop_gently = include(container_shutdown.check_shutdown)  # AVL-WRK-003
test_resources_are_declared = include(containers.check_resources)  # AVL-WRK-004
test_images_are_pinned = include(containers.check_image_tags)  # AVL-WRK-005
