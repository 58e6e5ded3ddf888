"""Backup CronJobs of applications: their jobs succeed, and their dumps restore."""

from pytest_k8sha.rules.check_index import bundled_test

test_backup_jobs_succeed = bundled_test("RST-JOB-001")
test_dumps_restore = bundled_test("RST-APP-001")
test_stored_dumps_restore = bundled_test("RST-APP-002")
