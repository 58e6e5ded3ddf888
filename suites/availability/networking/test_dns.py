"""The cluster DNS: the placement of its pods, and whether queries succeed when a pod or a node is lost."""

from pytest_k8sha.checks.availability.networking import cluster_dns
from pytest_k8sha.core.catalogue.declaration import include

test_cluster_dns_runs_on_two_nodes = include(cluster_dns.judge_places)
test_cluster_dns_survives_pod_loss = include(cluster_dns.check_pod_loss)
test_cluster_dns_survives_node_loss = include(cluster_dns.check_node_loss)
