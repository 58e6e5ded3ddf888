"""Object stores: age, size, history and protection of the backups. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_the_newest_backup_is_young = bundled_test("RST-OBJ-001")
test_the_newest_backup_is_no_stump = bundled_test("RST-OBJ-002")
test_backups_are_kept = bundled_test("RST-OBJ-003")
test_backups_are_protected = bundled_test("RST-OBJ-004")
