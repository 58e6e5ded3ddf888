"""Tenants that are API objects: their namespaces match the spec, and their status is correct."""

from pytest_k8sha.rules.check_index import bundled_test

test_the_object_is_honoured = bundled_test("TEN-OBJ-001")
test_the_status_is_true = bundled_test("TEN-OBJ-002")
