"""The intentions of Consul. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_consul_intentions = bundled_test("TEN-CON-001")
test_consul_wildcard = bundled_test("TEN-CON-002")
