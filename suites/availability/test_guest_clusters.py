"""The control planes of guest clusters are redundant and ready."""

from pytest_k8sha.rules.check_index import bundled_test

test_vclusters_are_redundant = bundled_test("AVL-VCL-001")
test_kamaji_is_redundant = bundled_test("AVL-KMJ-001")
test_cluster_api_is_redundant = bundled_test("AVL-CPI-001")
