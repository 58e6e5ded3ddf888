"""The control plane: each API server individually, and leader election. Read-only."""

from pytest_k8sha.checks.availability.control_plane import api_servers, leader_election
from pytest_k8sha.core.catalogue.declaration import include

test_each_api_server_is_healthy = include(api_servers.check_health)
test_each_api_server_has_a_fresh_lease = include(api_servers.check_leases)
test_three_api_servers = include(api_servers.check_count)
test_leaders_are_elected = include(leader_election.check_leaders_elected)
