"""Health of and differences between all clusters of the fleet. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import fleet, fleet_versions

test_answers = include(fleet.check_reachable)  # FLT-API-001
test_latency = include(fleet.check_latency)  # FLT-API-002
test_health = include(fleet.check_health)  # FLT-API-003
test_nodes = include(fleet.check_nodes)  # FLT-NOD-001
test_credentials = include(fleet.check_credentials)  # FLT-CRD-001
test_certificates = include(fleet.check_certificates)  # FLT-CRD-002
test_rights = include(fleet.check_permissions)  # FLT-RBA-001
test_load_balancers = include(fleet.check_load_balancers)  # FLT-LBS-001
test_balance = include(fleet.check_balance)  # FLT-BAL-001
test_versions = include(fleet_versions.check_versions)  # FLT-VER-001
test_kubelets = include(fleet_versions.check_kubelets)  # FLT-VER-002
test_identity = include(fleet.check_identity)  # FLT-IDN-001
