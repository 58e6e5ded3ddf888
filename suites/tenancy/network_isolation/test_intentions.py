"""The intentions of Consul. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.consul import entry_checks as consul_entries

test_consul_intentions = include(consul_entries.check_intentions)
test_no_consul_intention_allows_all_traffic = include(consul_entries.check_wildcard)
