"""Self-healing: the cluster recovers from the loss of a leader, a node or a zone."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.control_plane import leader_election
from pytest_k8sha.suites.availability.disruptions import power_loss

test_a_dead_leader_is_replaced = include(leader_election.check_leader_crash)
test_a_silent_leader_is_replaced = include(leader_election.check_leader_hang)
test_a_lost_node_is_made_up_for = include(power_loss.check_node_rescheduling)
test_a_lost_zone_is_made_up_for = include(power_loss.check_zone_rescheduling)
