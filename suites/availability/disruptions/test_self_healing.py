"""Self-healing: the cluster recovers from the loss of a leader, a node or a zone."""

from pytest_k8sha.checks.availability.control_plane import leader_election
from pytest_k8sha.checks.availability.disruptions import power_loss
from pytest_k8sha.core.catalogue.declaration import include

test_a_dead_leader_is_replaced = include(leader_election.check_leader_crash)
test_a_hung_leader_is_replaced = include(leader_election.check_leader_hang)
test_the_pods_of_a_lost_node_are_rescheduled = include(power_loss.check_node_rescheduling)
test_the_pods_of_a_lost_zone_are_rescheduled = include(power_loss.check_zone_rescheduling)
