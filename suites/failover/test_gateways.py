"""The gateways between clusters, and the entries that route through them: Consul and Submariner. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.consul import checks as consul
from pytest_k8sha.systems.submariner import checks as submariner

test_consul_resolvers = include(consul.check_resolvers)  # FLT-CON-001
test_consul_splitters = include(consul.check_splitters)  # FLT-CON-002
test_consul_exports = include(consul.check_exports)  # FLT-CON-003
test_consul_synced = include(consul.check_synced)  # FLT-CON-004
test_consul_gateways = include(consul.check_gateways)  # FLT-CON-005
test_submariner_gateways = include(submariner.check_gateways)  # FLT-SUB-001
test_submariner_connections = include(submariner.check_connections)  # FLT-SUB-002
test_submariner_settings = include(submariner.check_settings)  # FLT-SUB-003
test_submariner_broker = include(submariner.check_broker)  # FLT-SUB-004
