"""etcd: a snapshot is intact and recent, and a cluster that is restored from it equals the original."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.etcd import restore_checks, snapshot_schedules

test_snapshots_are_scheduled = include(snapshot_schedules.check_schedule)
test_a_snapshot_is_intact = include(restore_checks.check_snapshot_integrity)
test_a_snapshot_is_current = include(restore_checks.check_snapshot_age)
test_every_key_is_restored = include(restore_checks.check_restored_keys)
test_old_watches_are_ended = include(restore_checks.check_watches_end)
test_all_api_servers_return_the_same_lists = include(restore_checks.check_list_consistency)
test_workloads_converge = include(restore_checks.check_workloads_recover)
test_data_loss_is_within_the_rpo = include(restore_checks.check_data_loss)
test_the_restore_meets_the_rto = include(restore_checks.check_recovery_time)
