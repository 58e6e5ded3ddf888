"""Velero: the content of its backups, their schedules and hooks, and what a restore brings back."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.velero import (
    backup_checks,
    hooks,
    last_success,
    scope,
    trial_restore,
    volumes,
)

test_a_velero_backup_is_complete = include(backup_checks.check_complete)
test_a_velero_backup_succeeded_recently = include(backup_checks.check_status)
test_a_velero_backup_restores = include(trial_restore.check_restore)
test_velero_has_a_schedule = include(backup_checks.check_schedules)
test_velero_ran_the_hooks = include(hooks.check_backup_hooks)
test_velero_restores_into_another_cluster = include(trial_restore.check_restore_elsewhere)
test_a_velero_backup_has_the_data_of_every_volume = include(volumes.check_volume_data)
test_velero_schedules_select_something = include(scope.check_scope)
test_velero_schedules_complete_backups = include(last_success.check_last_success)
