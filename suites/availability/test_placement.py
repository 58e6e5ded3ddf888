"""Replicas: how many, where they are meant to run, and where they run. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads import references
from pytest_k8sha.rules.workloads.pod_placement import replacements, spread

test_more_than_one_replica = include(references.check_two_replicas)
test_three_replicas = include(references.check_three_replicas)
test_spread_is_asked_for = include(spread.check_constraints)
test_lost_replicas_can_be_replaced = include(replacements.check_replaceable)
test_replicas_are_apart = include(spread.check_placement)
test_a_lost_node_or_zone_is_survived = include(spread.check_domain_loss)
