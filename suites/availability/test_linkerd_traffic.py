"""The routes of Linkerd."""

from pytest_k8sha.rules.check_index import bundled_test

test_linkerd_routes_have_backends = bundled_test("AVL-LKD-001")
