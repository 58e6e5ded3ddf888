"""Replicas: how many, where they are meant to run, and where they run. Read-only."""

from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.pod_placement import replacements, spread
from pytest_k8sha.core.catalogue.declaration import include

test_more_than_one_replica = include(references.check_two_replicas)
test_three_replicas = include(references.check_three_replicas)
test_replicas_have_a_required_spread_constraint = include(spread.check_constraints)
test_lost_replicas_can_be_replaced = include(replacements.check_replaceable)
test_replicas_run_on_several_nodes_and_zones = include(spread.check_placement)
test_enough_replicas_remain_after_node_or_zone_loss = include(spread.check_domain_loss)
