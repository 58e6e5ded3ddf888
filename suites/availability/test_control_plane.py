"""The control plane: each API server individually, and leader election. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability import api_servers, leader_election

test_each_api_server_is_healthy = include(api_servers.check_health)  # AVL-API-001
test_each_api_server_has_a_fresh_lease = include(api_servers.check_leases)  # AVL-API-002
test_three_api_servers = include(api_servers.check_count)  # AVL-API-003
test_leaders_are_elected = include(leader_election.check_leaders_elected)  # AVL-LDR-001
