"""The network path from clients to pods: the network agents on each node, and the ingress controller."""

from pytest_k8sha.rules.check_index import bundled_test

test_the_network_outlives_its_agents = bundled_test("AVL-NET-001")
test_the_gate_stays_open = bundled_test("AVL-ING-001")
