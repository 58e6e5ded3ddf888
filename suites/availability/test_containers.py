"""Pods: probes, shutdown, resources, images. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_serving_containers_are_probed = bundled_test("AVL-PRB-001")
test_liveness_is_not_readiness = bundled_test("AVL-PRB-002")
test_pods_stop_gently = bundled_test("AVL-WRK-003")
test_resources_are_declared = bundled_test("AVL-WRK-004")
test_images_are_pinned = bundled_test("AVL-WRK-005")
