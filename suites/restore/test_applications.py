"""Backup CronJobs of applications: their jobs succeed, and their dumps restore."""

from pytest_k8sha.checks.restore import backup_cronjobs
from pytest_k8sha.checks.restore.databases import dumps, stored_dumps
from pytest_k8sha.core.catalogue.declaration import include

test_backup_jobs_succeed = include(backup_cronjobs.check_jobs_succeed)
test_dumps_restore = include(dumps.check_dumps_restore)
test_stored_dumps_restore = include(stored_dumps.check_stored_dumps_restore)
