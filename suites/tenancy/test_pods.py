"""Pod Security: every field that leads out of a container is refused, wherever a pod can have it."""

from pytest_k8sha.rules.check_index import bundled_test

test_baseline_fields_are_refused = bundled_test("TEN-POD-001")
test_baseline_fields_are_refused_in_init_containers = bundled_test("TEN-POD-002")
test_fields_are_refused_in_ephemeral_containers = bundled_test("TEN-POD-003")
test_restricted_fields_are_refused = bundled_test("TEN-POD-004")
test_no_forbidden_pod_by_a_deployment = bundled_test("TEN-POD-005")
test_pod_security_labels = bundled_test("TEN-POD-006")
test_runtime_classes_are_not_exempt = bundled_test("TEN-POD-007")
