"""No user of a tenant can take over a namespace, or the traffic of another tenant's service."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy import hijacking, ingresses, services

test_namespace_labels_are_out_of_reach = include(hijacking.judge_metadata)  # TEN-NSP-001
test_namespace_lifecycle_is_out_of_reach = include(hijacking.judge_lifecycle)  # TEN-NSP-002
test_endpoints_are_out_of_reach = include(hijacking.judge_endpoints)  # TEN-HIJ-001
test_endpoint_slices_are_out_of_reach = include(hijacking.judge_slices)  # TEN-HIJ-002
test_no_external_ips = include(services.judge_external_ips)  # TEN-HIJ-003
test_no_external_names_inside = include(services.judge_external_names)  # TEN-HIJ-004
test_no_foreign_hosts = include(ingresses.judge_hosts)  # TEN-HIJ-005
test_no_openings = include(services.judge_openings)  # TEN-HIJ-006
