"""A noisy neighbour on the same node."""

from pytest_k8sha.rules.check_index import bundled_test

test_burning_cpu_hurts_nobody_else = bundled_test("TEN-NOI-001")
test_taking_memory_hurts_nobody_else = bundled_test("TEN-NOI-002")
