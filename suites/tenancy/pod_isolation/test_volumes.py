"""Data that a tenant leaves on a volume."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import volumes

test_a_reused_volume_has_no_data_of_the_previous_tenant = include(volumes.judge_leftover_data)
