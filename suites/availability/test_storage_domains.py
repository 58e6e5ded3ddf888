"""The copies and monitors of storage systems are spread over nodes and zones."""

from pytest_k8sha.rules.check_index import bundled_test

test_ceph_has_enough_failure_domains = bundled_test("AVL-STO-007")
test_longhorn_replicas_are_spread = bundled_test("AVL-STO-008")
