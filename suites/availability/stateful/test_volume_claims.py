"""PersistentVolumeClaims are bound, and their data is available to the next pod."""

from pytest_k8sha.checks.availability.stateful import data_persistence, volume_provisioning
from pytest_k8sha.core.catalogue.declaration import include

test_claims_are_bound_and_keep_their_data = include(volume_provisioning.check_claims)
test_data_survives_pod_replacement = include(data_persistence.check_data_persistence)
