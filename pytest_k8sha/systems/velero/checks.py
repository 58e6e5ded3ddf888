"""The Velero checks. Each is defined in the module that implements it."""

from pytest_k8sha.systems.velero import (
    backup_checks,
    hooks,
    last_success,
    scope,
    trial_restore,
    volumes,
)

CHECKS = [
    backup_checks.check_complete,  # RST-VEL-001
    backup_checks.check_status,  # RST-VEL-002
    trial_restore.check_restore,  # RST-VEL-003
    backup_checks.check_schedules,  # RST-VEL-004
    hooks.check_backup_hooks,  # RST-VEL-005
    trial_restore.check_restore_elsewhere,  # RST-VEL-006
    volumes.check_volume_data,  # RST-VEL-007
    scope.check_scope,  # RST-VEL-008
    last_success.check_last_success,  # RST-VEL-009
]
