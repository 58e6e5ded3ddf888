"""A noisy neighbour on the same node."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.fair_share import noise

test_burning_cpu_hurts_nobody_else = include(noise.check_cpu)
test_taking_memory_hurts_nobody_else = include(noise.judge_memory)
