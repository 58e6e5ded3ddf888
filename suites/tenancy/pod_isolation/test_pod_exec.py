"""Connections into a neighbour's running pods, really opened."""

from pytest_k8sha.checks.tenancy.pod_isolation import pod_exec
from pytest_k8sha.core.catalogue.declaration import include

test_tenants_cannot_connect_into_pods_of_others = include(pod_exec.judge_running)
