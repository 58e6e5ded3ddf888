"""Data that a tenant leaves on a volume."""

from pytest_k8sha.checks.tenancy.pod_isolation import volumes
from pytest_k8sha.core.catalogue.declaration import include

test_a_reused_volume_has_no_data_of_the_previous_tenant = include(volumes.judge_leftover_data)
