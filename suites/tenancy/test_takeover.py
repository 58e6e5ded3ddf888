"""No user of a tenant can take over a namespace, or the traffic of another tenant's service."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.takeover import hijacking, ingresses, services

test_namespace_labels_are_out_of_reach = include(hijacking.judge_metadata)
test_namespace_lifecycle_is_out_of_reach = include(hijacking.judge_lifecycle)
test_endpoints_are_out_of_reach = include(hijacking.judge_endpoints)
test_endpoint_slices_are_out_of_reach = include(hijacking.judge_slices)
test_no_external_ips = include(services.judge_external_ips)
test_no_external_names_inside = include(services.judge_external_names)
test_no_foreign_hosts = include(ingresses.judge_hosts)
test_no_openings = include(services.judge_openings)
