"""The Links of Linkerd."""

from pytest_k8sha.rules.check_index import bundled_test

test_linkerd_links_mirror_services = bundled_test("FLT-LKD-001")
