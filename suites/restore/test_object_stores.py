"""Object stores: age, size, history and protection of the backups. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.s3 import checks as s3

test_the_newest_backup_is_recent = include(s3.check_backup_age)
test_the_newest_backup_has_the_usual_size = include(s3.check_size)
test_backups_cover_the_retention_period = include(s3.check_retention)
test_backups_are_protected = include(s3.check_protection)
