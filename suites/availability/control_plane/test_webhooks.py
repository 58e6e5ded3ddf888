"""Admission webhooks: whether they respond, and whether writes continue when a replica is lost."""

from pytest_k8sha.checks.availability.control_plane import admission, webhook_configuration
from pytest_k8sha.core.catalogue.declaration import include

test_admission_webhooks_survive_node_loss = include(webhook_configuration.check_webhooks)
test_writes_survive_the_loss_of_a_webhook_replica = include(admission.check_replica_loss)
