"""Network isolation of tenants that exist: real connections to their own pods, where their owners allow it."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.network_isolation import probed_connections

test_probes_reach_no_other_tenant = include(probed_connections.judge_probed)
