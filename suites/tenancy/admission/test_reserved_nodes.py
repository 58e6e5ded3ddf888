"""Nodes that are reserved for the platform."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.admission import placement

test_reserved_nodes_stay_reserved = include(placement.judge_reserved)
