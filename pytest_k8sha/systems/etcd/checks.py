"""The etcd checks. Each is defined in the module that implements it."""

from pytest_k8sha.systems.etcd import member_checks, restore_checks, snapshot_schedules

CHECKS = [
    member_checks.check_members,  # AVL-ETC-001
    member_checks.check_voters,  # AVL-ETC-002
    member_checks.check_space,  # AVL-ETC-003
    restore_checks.check_snapshot_integrity,  # RST-ETC-001
    restore_checks.check_snapshot_age,  # RST-ETC-002
    restore_checks.check_restored_keys,  # RST-ETC-003
    restore_checks.check_watches_end,  # RST-ETC-004
    restore_checks.check_list_consistency,  # RST-ETC-005
    restore_checks.check_workloads_recover,  # RST-ETC-006
    restore_checks.check_data_loss,  # RST-ETC-007
    restore_checks.check_recovery_time,  # RST-ETC-008
    snapshot_schedules.check_schedule,  # RST-ETC-009
]
