"""Data that a tenant leaves on a volume."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import volumes

test_volumes_come_clean = include(volumes.judge_leftover_data)
