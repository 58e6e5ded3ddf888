"""References to workloads resolve: selectors, autoscalers and headless Services. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads import autoscalers, conflicts, references, scale_down, selector_targets
from pytest_k8sha.suites.availability import ingress_references

test_selectors_find_pods = include(selector_targets.check_selectors)  # AVL-SEL-001
test_ingresses_lead_to_services = include(ingress_references.check_backends)  # AVL-SEL-002
test_workloads_have_their_own_pods = include(conflicts.check_shared_selectors)  # AVL-SEL-003
test_stateful_sets_have_names = include(references.check_headless_services)  # AVL-STS-001
test_autoscalers_can_work = include(autoscalers.check_autoscalers)  # AVL-HPA-001
test_autoscalers_take_their_time = include(scale_down.check_scale_down)  # AVL-HPA-003
