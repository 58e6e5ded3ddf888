"""Requests succeed while pods are updated, deleted, killed and frozen."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.disruptions import pod_loss, rolling_update
from pytest_k8sha.suites.availability.networking import sessions

test_updates_lose_no_request = include(rolling_update.check_rollout)
test_an_image_that_cannot_be_pulled_is_not_felt = include(rolling_update.check_unpullable_image)
test_a_deleted_pod_is_not_missed = include(pod_loss.check_pod_deletion)
test_a_killed_container_is_not_missed = include(pod_loss.check_container_kill)
test_a_silent_pod_is_left_out = include(pod_loss.check_unresponsive_pod)
test_a_client_keeps_its_pod = include(sessions.check_session_affinity)
