"""The policies of Linkerd."""

from pytest_k8sha.rules.check_index import bundled_test

test_linkerd_policies_apply = bundled_test("TEN-LKD-001")
