"""The network path from clients to pods: the network agents on each node, and the ingress controller."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.networking import ingress_replica_loss, node_network_agents

test_the_network_outlives_its_agents = include(node_network_agents.check_network_agents)
test_the_gate_stays_open = include(ingress_replica_loss.check_replica_loss)
