"""Preemption on a full node."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.fair_share import preempt

test_priority_evicts_no_neighbour = include(preempt.judge_preemption)
