"""Nodes that are reserved for the platform."""

from pytest_k8sha.checks.tenancy.admission import placement
from pytest_k8sha.core.catalogue.declaration import include

test_reserved_nodes_stay_reserved = include(placement.judge_reserved)
