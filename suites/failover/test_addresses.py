"""Address ranges, load balancer addresses and DNS records. Read-only."""

from pytest_k8sha.checks.failover import addresses
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.external_dns import checks as external_dns
from pytest_k8sha.systems.metallb import checks as metallb

test_address_ranges_of_connected_clusters_do_not_overlap = include(addresses.check_connected_ranges)
test_address_ranges_within_a_cluster_do_not_overlap = include(addresses.check_cluster_ranges)
test_metallb_pools = include(metallb.check_pools)
test_assigned_addresses = include(addresses.check_assigned_addresses)
test_dns_records = include(external_dns.check_records)
test_shared_dns_zones = include(external_dns.check_shared_zones)
test_dns_ttl = include(external_dns.check_ttl)
