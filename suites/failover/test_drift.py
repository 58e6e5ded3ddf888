"""Differences between the clusters of a fleet. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import fleet_drift

test_shared_objects_are_identical_in_all_clusters = include(fleet_drift.check_drift)
