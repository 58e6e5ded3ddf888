"""No user of a tenant can take over a namespace, or the traffic of another tenant's service."""

from pytest_k8sha.checks.tenancy.takeover import hijacking, ingresses, services
from pytest_k8sha.core.catalogue.declaration import include

test_tenants_cannot_change_namespace_labels = include(hijacking.judge_metadata)
test_tenants_cannot_create_or_delete_namespaces = include(hijacking.judge_lifecycle)
test_tenants_cannot_write_endpoints = include(hijacking.judge_endpoints)
test_tenants_cannot_write_endpoint_slices = include(hijacking.judge_slices)
test_no_external_ips = include(services.judge_external_ips)
test_no_external_name_points_into_the_cluster = include(services.judge_external_names)
test_no_ingress_serves_the_host_of_another_tenant = include(ingresses.judge_hosts)
test_node_ports_and_load_balancers_need_a_quota = include(services.judge_openings)
