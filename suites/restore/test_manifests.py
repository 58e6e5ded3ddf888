"""Manifest backups: they are readable and complete, and restore an empty cluster to the same state."""

from pytest_k8sha.checks.restore import manifests
from pytest_k8sha.core.catalogue.declaration import include

test_a_backup_is_readable = include(manifests.check_readable)
test_every_object_is_accepted = include(manifests.check_accepted)
test_a_backup_is_complete = include(manifests.check_complete)
test_a_backup_restores = include(manifests.check_restores)
test_a_backup_is_current = include(manifests.check_backup_age)
