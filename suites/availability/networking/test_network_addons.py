"""The network add-on: its settings, its replicas, and what happens when one of them is lost."""

from pytest_k8sha.checks.availability.networking import network_replica_loss, network_replicas
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.calico import checks as calico
from pytest_k8sha.systems.cilium import checks as cilium

test_cilium_can_start = include(cilium.check_settings)
test_cilium_serves_every_node = include(cilium.check_nodes)
test_calico_has_addresses_and_routes = include(calico.check_settings)
test_calico_is_healthy = include(calico.check_status)
test_components_are_replicated = include(network_replicas.check_replicas)
test_the_network_addon_survives_replica_loss = include(network_replica_loss.check_replica_loss)
test_the_flow_relay_reconnects_to_all_nodes = include(network_replica_loss.check_relay_loss)
