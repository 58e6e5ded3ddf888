"""Backup CronJobs of applications: their jobs succeed, and their dumps restore."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.restore import backup_cronjobs, dumps, stored_dumps

test_backup_jobs_succeed = include(backup_cronjobs.check_jobs_succeed)
test_dumps_restore = include(dumps.check_dumps_restore)
test_stored_dumps_restore = include(stored_dumps.check_stored_dumps_restore)
