"""A noisy neighbour on the same node."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy import noise

test_burning_cpu_hurts_nobody_else = include(noise.check_cpu)  # TEN-NOI-001
test_taking_memory_hurts_nobody_else = include(noise.judge_memory)  # TEN-NOI-002
