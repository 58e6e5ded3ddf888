"""The gateways between clusters, and the entries that route through them: Consul and Submariner. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.consul import checks as consul
from pytest_k8sha.systems.consul import entry_checks as consul_entries
from pytest_k8sha.systems.submariner import checks as submariner

test_consul_resolvers = include(consul_entries.check_resolvers)
test_consul_splitters = include(consul_entries.check_splitters)
test_consul_exports = include(consul_entries.check_exports)
test_consul_synced = include(consul.check_synced)
test_consul_gateways = include(consul.check_gateways)
test_submariner_gateways = include(submariner.check_gateways)
test_submariner_connections = include(submariner.check_connections)
test_submariner_settings = include(submariner.check_settings)
test_submariner_broker = include(submariner.check_broker)
