"""The control planes of guest clusters are redundant and ready."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.cluster_api import checks as cluster_api
from pytest_k8sha.systems.kamaji import checks as kamaji
from pytest_k8sha.systems.vcluster import checks as vcluster

test_vclusters_are_redundant = include(vcluster.check_control_plane)
test_kamaji_is_redundant = include(kamaji.check_availability)
test_cluster_api_is_redundant = include(cluster_api.check_availability)
