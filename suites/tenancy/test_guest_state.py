"""Guest clusters are set up to stay apart from their host and from each other."""

from pytest_k8sha.rules.check_index import bundled_test

test_vclusters_are_confined = bundled_test("TEN-VCL-001")
test_kamaji_keeps_data_apart = bundled_test("TEN-KMJ-001")
test_kcp_workspaces_are_ready = bundled_test("TEN-KCP-001")
test_cluster_api_keeps_data_apart = bundled_test("TEN-CPI-001")
