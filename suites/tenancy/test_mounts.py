"""Secrets that a pod refers to by name."""

from pytest_k8sha.rules.check_index import bundled_test

test_a_neighbours_secret_does_not_mount = bundled_test("TEN-SEC-001")
test_who_gets_secrets_by_pods = bundled_test("TEN-SEC-002")
