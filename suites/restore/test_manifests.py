"""Manifest backups: they are readable and complete, and restore an empty cluster to the same state."""

from pytest_k8sha.rules.check_index import bundled_test

test_a_backup_reads = bundled_test("RST-MAN-001")
test_every_object_is_accepted = bundled_test("RST-MAN-002")
test_a_backup_is_complete = bundled_test("RST-MAN-003")
test_a_backup_restores = bundled_test("RST-MAN-004")
test_a_backup_is_current = bundled_test("RST-MAN-005")
