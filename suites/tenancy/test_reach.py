"""Connections into a neighbour's running pods, really opened."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import pod_exec

test_running_pods_are_out_of_reach = include(pod_exec.judge_running)
