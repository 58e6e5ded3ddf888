"""StatefulSets, databases and storage systems: their current health, and the loss of a leader during writes."""

from pytest_k8sha.rules.check_index import bundled_test

test_stateful_sets_are_whole = bundled_test("AVL-STS-003")
test_replicas_follow = bundled_test("AVL-DBS-001")
test_replicas_refuse_writes = bundled_test("AVL-DBS-006")
test_services_lead_to_the_right_members = bundled_test("AVL-DBS-007")
test_a_restarted_replica_follows = bundled_test("AVL-DBS-005")
test_a_killed_leader_is_replaced = bundled_test("AVL-DBS-002")
test_a_silent_leader_is_replaced = bundled_test("AVL-DBS-003")
test_a_drained_primary_is_replaced = bundled_test("AVL-DBS-008")
test_partition_from_replicas = bundled_test("AVL-DBS-009")
test_partition_from_the_api_server = bundled_test("AVL-DBS-010")
test_partition_from_both = bundled_test("AVL-DBS-011")
test_cloudnativepg_backups_succeed = bundled_test("AVL-DBS-004")
test_ceph_is_whole = bundled_test("AVL-STO-001")
test_longhorn_is_whole = bundled_test("AVL-STO-002")
test_minio_is_whole = bundled_test("AVL-STO-003")
test_plugged_storage_is_whole = bundled_test("AVL-STO-004")
test_longhorn_volumes_are_saved = bundled_test("AVL-STO-005")
