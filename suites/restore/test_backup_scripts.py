"""The hooks and scripts of backups. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.restore import backup_mistakes

test_no_backup_fails_unnoticed = include(backup_mistakes.check_backups)
