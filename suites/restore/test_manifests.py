"""Manifest backups: they are readable and complete, and restore an empty cluster to the same state."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.restore import manifests

test_a_backup_reads = include(manifests.check_readable)  # RST-MAN-001
test_every_object_is_accepted = include(manifests.check_accepted)  # RST-MAN-002
test_a_backup_is_complete = include(manifests.check_complete)  # RST-MAN-003
test_a_backup_restores = include(manifests.check_restores)  # RST-MAN-004
test_a_backup_is_current = include(manifests.check_backup_age)  # RST-MAN-005
