"""etcd: a snapshot is intact and recent, and a cluster that is restored from it equals the original."""

from pytest_k8sha.rules.check_index import bundled_test

test_a_snapshot_is_whole = bundled_test("RST-ETC-001")
test_a_snapshot_is_current = bundled_test("RST-ETC-002")
test_every_key_is_restored = bundled_test("RST-ETC-003")
test_old_watches_are_ended = bundled_test("RST-ETC-004")
test_lists_agree = bundled_test("RST-ETC-005")
test_workloads_converge = bundled_test("RST-ETC-006")
test_little_is_lost = bundled_test("RST-ETC-007")
test_the_restore_is_in_time = bundled_test("RST-ETC-008")
