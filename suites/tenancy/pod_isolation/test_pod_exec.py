"""Connections into a neighbour's running pods, really opened."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import pod_exec

test_tenants_cannot_connect_into_pods_of_others = include(pod_exec.judge_running)
