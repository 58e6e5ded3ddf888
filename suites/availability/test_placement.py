"""Replicas: how many, where they are meant to run, and where they run. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads import references, replacements, spread

test_more_than_one_replica = include(references.check_two_replicas)  # AVL-WRK-001
test_three_replicas = include(references.check_three_replicas)  # AVL-WRK-002
test_spread_is_asked_for = include(spread.check_constraints)  # AVL-SPR-001
test_lost_replicas_can_be_replaced = include(replacements.check_replaceable)  # AVL-SPR-002
test_replicas_are_apart = include(spread.check_placement)  # AVL-PLC-001
test_a_lost_node_or_zone_is_survived = include(spread.check_domain_loss)  # AVL-PLC-002
