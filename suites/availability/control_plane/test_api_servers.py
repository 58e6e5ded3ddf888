"""The control plane: each API server individually, and leader election. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.control_plane import api_servers, leader_election

test_each_api_server_is_healthy = include(api_servers.check_health)
test_each_api_server_has_a_fresh_lease = include(api_servers.check_leases)
test_three_api_servers = include(api_servers.check_count)
test_leaders_are_elected = include(leader_election.check_leaders_elected)
