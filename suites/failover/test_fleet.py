"""Health of and differences between all clusters of the fleet. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import fleet, fleet_versions

test_answers = include(fleet.check_reachable)
test_latency = include(fleet.check_latency)
test_health = include(fleet.check_health)
test_nodes = include(fleet.check_nodes)
test_credentials = include(fleet.check_credentials)
test_certificates = include(fleet.check_certificates)
test_rights = include(fleet.check_permissions)
test_load_balancers = include(fleet.check_load_balancers)
test_balance = include(fleet.check_balance)
test_versions = include(fleet_versions.check_versions)
test_kubelets = include(fleet_versions.check_kubelets)
test_identity = include(fleet.check_identity)
