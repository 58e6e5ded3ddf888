"""Velero: the content of its backups, their schedules and hooks, and what a restore brings back."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.velero import backup_checks, hooks, trial_restore, volumes

test_a_velero_backup_is_complete = include(backup_checks.check_complete)  # RST-VEL-001
test_a_velero_backup_is_sound = include(backup_checks.check_status)  # RST-VEL-002
test_a_velero_backup_restores = include(trial_restore.check_restore)  # RST-VEL-003
test_velero_has_a_schedule = include(backup_checks.check_schedules)  # RST-VEL-004
test_velero_ran_the_hooks = include(hooks.check_backup_hooks)  # RST-VEL-005
test_a_velero_backup_moves = include(trial_restore.check_restore_elsewhere)  # RST-VEL-006
test_volumes_do_not_come_back_empty = include(volumes.check_volume_data)  # RST-VEL-007
