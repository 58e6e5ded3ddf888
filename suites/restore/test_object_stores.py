"""Object stores: age, size, history and protection of the backups. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.s3 import checks

test_the_newest_backup_is_young = include(checks.check_backup_age)  # RST-OBJ-001
test_the_newest_backup_is_no_stump = include(checks.check_size)  # RST-OBJ-002
test_backups_are_kept = include(checks.check_retention)  # RST-OBJ-003
test_backups_are_protected = include(checks.check_protection)  # RST-OBJ-004
