"""A noisy neighbour on the same node."""

from pytest_k8sha.checks.tenancy.fair_share import noise
from pytest_k8sha.core.catalogue.declaration import include

test_a_pod_is_throttled_at_its_cpu_limit = include(noise.check_cpu)
test_only_the_pod_above_its_memory_limit_is_killed = include(noise.judge_memory)
