"""Network isolation of tenants that exist: real connections to their own pods, where their owners allow it."""

from pytest_k8sha.rules.check_index import bundled_test

test_probes_reach_no_other_tenant = bundled_test("TEN-NET-016")
