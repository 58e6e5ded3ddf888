"""What a pod sees of its node."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import process_isolation

test_processes_of_the_node_are_hidden = include(process_isolation.judge_processes)
