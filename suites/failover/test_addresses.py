"""Address ranges, load balancer addresses and DNS records. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_connected_ranges = bundled_test("FLT-RNG-001")
test_cluster_ranges = bundled_test("FLT-RNG-002")
test_metallb_pools = bundled_test("FLT-LBS-002")
test_assigned_addresses = bundled_test("FLT-LBS-003")
test_dns_records = bundled_test("FLT-XDN-001")
test_shared_dns_zones = bundled_test("FLT-XDN-002")
test_dns_ttl = bundled_test("FLT-XDN-003")
