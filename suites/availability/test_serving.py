"""Requests succeed while pods are updated, deleted, killed and frozen."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability import pod_loss, rolling_update, sessions

test_updates_lose_no_request = include(rolling_update.check_rollout)  # AVL-SRV-001
test_an_image_that_cannot_be_pulled_is_not_felt = include(rolling_update.check_unpullable_image)  # AVL-IMG-002
test_a_deleted_pod_is_not_missed = include(pod_loss.check_pod_deletion)  # AVL-SRV-003
test_a_killed_container_is_not_missed = include(pod_loss.check_container_kill)  # AVL-SRV-005
test_a_silent_pod_is_left_out = include(pod_loss.check_unresponsive_pod)  # AVL-PRB-003
test_a_client_keeps_its_pod = include(sessions.check_session_affinity)  # AVL-SRV-006
