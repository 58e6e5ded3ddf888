"""Network isolation of tenants that exist: real connections to their own pods, where their owners allow it."""

from pytest_k8sha.checks.tenancy.network_isolation import probed_connections
from pytest_k8sha.core.catalogue.declaration import include

test_probes_reach_no_other_tenant = include(probed_connections.judge_probed)
