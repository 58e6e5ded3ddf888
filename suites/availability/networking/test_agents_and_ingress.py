"""The network path from clients to pods: the network agents on each node, and the ingress controller."""

from pytest_k8sha.checks.availability.networking import ingress_replica_loss, node_network_agents
from pytest_k8sha.core.catalogue.declaration import include

test_connections_survive_a_restart_of_the_network_agents = include(
    node_network_agents.check_network_agents
)
test_the_ingress_controller_survives_replica_loss = include(ingress_replica_loss.check_replica_loss)
