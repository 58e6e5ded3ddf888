"""Address ranges, load balancer addresses and DNS records. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import addresses
from pytest_k8sha.systems.external_dns import checks as external_dns
from pytest_k8sha.systems.metallb import checks as metallb

test_connected_ranges = include(addresses.check_connected_ranges)  # FLT-RNG-001
test_cluster_ranges = include(addresses.check_cluster_ranges)  # FLT-RNG-002
test_metallb_pools = include(metallb.check_pools)  # FLT-LBS-002
test_assigned_addresses = include(addresses.check_assigned_addresses)  # FLT-LBS-003
test_dns_records = include(external_dns.check_records)  # FLT-XDN-001
test_shared_dns_zones = include(external_dns.check_shared_zones)  # FLT-XDN-002
test_dns_ttl = include(external_dns.check_ttl)  # FLT-XDN-003
