"""What a pod sees of its node."""

from pytest_k8sha.checks.tenancy.pod_isolation import process_isolation
from pytest_k8sha.core.catalogue.declaration import include

test_processes_of_the_node_are_hidden = include(process_isolation.judge_processes)
