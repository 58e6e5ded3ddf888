"""The hooks and scripts of backups. Read-only."""

from pytest_k8sha.checks.restore import backup_mistakes
from pytest_k8sha.core.catalogue.declaration import include

test_no_backup_fails_unnoticed = include(backup_mistakes.check_backups)
