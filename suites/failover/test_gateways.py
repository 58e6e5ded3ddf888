"""The gateways between clusters, and the entries that route through them: Consul and Submariner. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_consul_resolvers = bundled_test("FLT-CON-001")
test_consul_splitters = bundled_test("FLT-CON-002")
test_consul_exports = bundled_test("FLT-CON-003")
test_consul_synced = bundled_test("FLT-CON-004")
test_consul_gateways = bundled_test("FLT-CON-005")
test_submariner_gateways = bundled_test("FLT-SUB-001")
test_submariner_connections = bundled_test("FLT-SUB-002")
test_submariner_settings = bundled_test("FLT-SUB-003")
test_submariner_broker = bundled_test("FLT-SUB-004")
