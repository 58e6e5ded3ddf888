"""StatefulSets, databases and storage systems: their current health, and the loss of a leader during writes."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads import stateful_sets
from pytest_k8sha.suites.availability import database_leader_loss, database_replicas, database_replication, storage
from pytest_k8sha.systems.cloudnativepg import checks as cloudnativepg
from pytest_k8sha.systems.longhorn import checks as longhorn
from pytest_k8sha.systems.longhorn import recurring_jobs
from pytest_k8sha.systems.minio import checks as minio
from pytest_k8sha.systems.rook import checks as rook

test_stateful_sets_are_whole = include(stateful_sets.check_health)  # AVL-STS-003
test_replicas_follow = include(database_replication.check_replication)  # AVL-DBS-001
test_replicas_refuse_writes = include(database_replicas.check_read_only_replicas)  # AVL-DBS-006
test_services_lead_to_the_right_members = include(database_replicas.check_services)  # AVL-DBS-007
test_a_restarted_replica_follows = include(database_replicas.check_restarted_replica)  # AVL-DBS-005
test_a_killed_leader_is_replaced = include(database_leader_loss.check_killed_leader)  # AVL-DBS-002
test_a_silent_leader_is_replaced = include(database_leader_loss.check_frozen_leader)  # AVL-DBS-003
test_a_drained_primary_is_replaced = include(database_leader_loss.check_drained_primary)  # AVL-DBS-008
test_partition_from_replicas = include(database_leader_loss.check_partition_from_replicas)  # AVL-DBS-009
test_partition_from_the_api_server = include(database_leader_loss.check_partition_from_api)  # AVL-DBS-010
test_partition_from_both = include(database_leader_loss.check_isolated_primary)  # AVL-DBS-011
test_cloudnativepg_backups_succeed = include(cloudnativepg.check_backups)  # AVL-DBS-004
test_ceph_is_whole = include(rook.check_ceph)  # AVL-STO-001
test_longhorn_is_whole = include(longhorn.check_volumes)  # AVL-STO-002
test_minio_is_whole = include(minio.check_tenants)  # AVL-STO-003
test_plugged_storage_is_whole = include(storage.check_plugin_storage)  # AVL-STO-004
test_longhorn_volumes_are_saved = include(recurring_jobs.judge_volumes)  # AVL-STO-005
