"""Storage keeps acknowledged data available when one of its servers or nodes is lost."""

from pytest_k8sha.checks.availability.stateful import volume_node_loss
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.minio import server_loss as minio_server_loss

test_minio_survives_lost_servers = include(minio_server_loss.check_server_loss)
test_volumes_survive_a_lost_node = include(volume_node_loss.check_volume_node_loss)
