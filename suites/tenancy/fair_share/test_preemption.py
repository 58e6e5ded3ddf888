"""Preemption on a full node."""

from pytest_k8sha.checks.tenancy.fair_share import preempt
from pytest_k8sha.core.catalogue.declaration import include

test_priority_evicts_no_neighbour = include(preempt.judge_preemption)
