"""Guest clusters are set up to stay apart from their host and from each other."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.cluster_api import checks as cluster_api
from pytest_k8sha.systems.kamaji import checks as kamaji
from pytest_k8sha.systems.kcp import checks as kcp
from pytest_k8sha.systems.vcluster import checks as vcluster

test_vclusters_are_confined = include(vcluster.check_confinement)
test_kamaji_keeps_data_apart = include(kamaji.check_isolation)
test_kcp_workspaces_are_ready = include(kcp.check_workspaces)
test_cluster_api_keeps_data_apart = include(cluster_api.check_isolation)
