"""References to workloads resolve: selectors, autoscalers and headless Services. Read-only."""

from pytest_k8sha.checks.availability.networking import (
    declared_connections,
    ingress_references,
    selector_targets,
)
from pytest_k8sha.checks.availability.workloads import conflicts, references
from pytest_k8sha.checks.availability.workloads.scaling import autoscalers, scale_down
from pytest_k8sha.checks.availability.workloads.unique_names import check as unique_names
from pytest_k8sha.core.catalogue.declaration import include

test_selectors_find_pods = include(selector_targets.check_selectors)
test_ingresses_lead_to_services = include(ingress_references.check_backends)
test_workload_selectors_do_not_overlap = include(conflicts.check_shared_selectors)
test_policies_allow_declared_calls = include(declared_connections.check_connections)
test_no_route_port_or_address_is_used_twice = include(unique_names.check_unique_names)
test_stateful_sets_have_a_headless_service = include(references.check_headless_services)
test_autoscalers_have_a_target_and_metrics = include(autoscalers.check_autoscalers)
test_autoscalers_scale_down_gradually = include(scale_down.check_scale_down)
