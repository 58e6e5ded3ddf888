"""Admission webhooks: whether they respond, and whether writes continue when a replica is lost."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.control_plane import admission, webhook_configuration

test_webhooks_outlive_a_node = include(webhook_configuration.check_webhooks)
test_writes_go_on_without_one_replica = include(admission.check_replica_loss)
