"""Velero: the content of its backups, their schedules and hooks, and what a restore brings back."""

from pytest_k8sha.rules.check_index import bundled_test

test_a_velero_backup_is_complete = bundled_test("RST-VEL-001")
test_a_velero_backup_is_sound = bundled_test("RST-VEL-002")
test_a_velero_backup_restores = bundled_test("RST-VEL-003")
test_velero_has_a_schedule = bundled_test("RST-VEL-004")
test_velero_ran_the_hooks = bundled_test("RST-VEL-005")
test_a_velero_backup_moves = bundled_test("RST-VEL-006")
test_volumes_do_not_come_back_empty = bundled_test("RST-VEL-007")
test_velero_schedules_select_something = bundled_test("RST-VEL-008")
test_velero_schedules_complete_backups = bundled_test("RST-VEL-009")
