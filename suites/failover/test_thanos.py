"""The objects of the Prometheus Operator that make up a global view with Thanos. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_ruler_can_query = bundled_test("FLT-THA-001")
test_series_name_their_cluster = bundled_test("FLT-THA-002")
