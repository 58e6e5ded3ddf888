"""StatefulSets, databases and storage systems: their current health, and the loss of a leader during writes."""

from pytest_k8sha.checks.availability.stateful import (
    database_leader_loss,
    database_replicas,
    database_replication,
    storage,
)
from pytest_k8sha.checks.availability.workloads import stateful_sets
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.cloudnativepg import checks as cloudnativepg
from pytest_k8sha.systems.longhorn import checks as longhorn
from pytest_k8sha.systems.longhorn import recurring_jobs as longhorn_recurring_jobs
from pytest_k8sha.systems.minio import checks as minio
from pytest_k8sha.systems.rook import checks as rook

test_stateful_sets_are_healthy = include(stateful_sets.check_health)
test_replicas_receive_writes_in_time = include(database_replication.check_replication)
test_replicas_refuse_writes = include(database_replicas.check_read_only_replicas)
test_services_lead_to_the_right_members = include(database_replicas.check_services)
test_a_restarted_replica_resumes_replication = include(database_replicas.check_restarted_replica)
test_a_killed_leader_is_replaced = include(database_leader_loss.check_killed_leader)
test_a_hung_primary_is_replaced = include(database_leader_loss.check_frozen_leader)
test_a_drained_primary_is_replaced = include(database_leader_loss.check_drained_primary)
test_partition_from_replicas = include(database_leader_loss.check_partition_from_replicas)
test_partition_from_the_api_server = include(database_leader_loss.check_partition_from_api)
test_partition_from_api_server_and_replicas = include(database_leader_loss.check_isolated_primary)
test_cloudnativepg_backups_succeed = include(cloudnativepg.check_backups)
test_ceph_is_redundant_and_healthy = include(rook.check_ceph)
test_longhorn_volumes_have_three_healthy_replicas = include(longhorn.check_volumes)
test_minio_is_redundant_and_healthy = include(minio.check_tenants)
test_third_party_storage_systems_are_healthy = include(storage.check_plugin_storage)
test_longhorn_volumes_are_backed_up = include(longhorn_recurring_jobs.judge_volumes)
