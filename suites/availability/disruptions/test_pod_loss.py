"""Requests succeed while pods are updated, deleted, killed and frozen."""

from pytest_k8sha.checks.availability.disruptions import pod_loss, rolling_update
from pytest_k8sha.checks.availability.networking import sessions
from pytest_k8sha.core.catalogue.declaration import include

test_updates_lose_no_request = include(rolling_update.check_rollout)
test_a_failed_image_pull_loses_no_request = include(rolling_update.check_unpullable_image)
test_deleting_a_pod_loses_no_request = include(pod_loss.check_pod_deletion)
test_a_killed_container_restarts_in_time = include(pod_loss.check_container_kill)
test_an_unresponsive_pod_leaves_its_service = include(pod_loss.check_unresponsive_pod)
test_session_affinity_survives_pod_replacement = include(sessions.check_session_affinity)
