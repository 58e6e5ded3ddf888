"""Requests succeed while pods are updated, deleted, killed and frozen."""

from pytest_k8sha.rules.check_index import bundled_test

test_updates_lose_no_request = bundled_test("AVL-SRV-001")
test_an_image_that_cannot_be_pulled_is_not_felt = bundled_test("AVL-IMG-002")
test_a_deleted_pod_is_not_missed = bundled_test("AVL-SRV-003")
test_a_killed_container_is_not_missed = bundled_test("AVL-SRV-005")
test_a_silent_pod_is_left_out = bundled_test("AVL-PRB-003")
test_a_client_keeps_its_pod = bundled_test("AVL-SRV-006")
