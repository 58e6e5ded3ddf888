"""Health of and differences between all clusters of the fleet. Read-only."""

from pytest_k8sha.checks.failover import fleet, fleet_versions
from pytest_k8sha.core.catalogue.declaration import include

test_every_cluster_is_reachable = include(fleet.check_reachable)
test_every_api_server_responds_in_time = include(fleet.check_latency)
test_core_components_are_healthy = include(fleet.check_health)
test_every_node_is_ready = include(fleet.check_nodes)
test_no_credential_expires_soon = include(fleet.check_credentials)
test_no_api_server_certificate_expires_soon = include(fleet.check_certificates)
test_every_context_has_the_same_permissions = include(fleet.check_permissions)
test_every_load_balancer_has_an_address = include(fleet.check_load_balancers)
test_clusters_have_similar_utilization = include(fleet.check_balance)
test_clusters_are_at_most_one_minor_version_apart = include(fleet_versions.check_versions)
test_every_kubelet_is_within_the_version_skew = include(fleet_versions.check_kubelets)
test_each_name_refers_to_a_different_cluster = include(fleet.check_identity)
