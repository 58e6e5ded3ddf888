"""The administrator of a guest cluster reaches neither the host nor another guest."""

from pytest_k8sha.rules.check_index import bundled_test

test_credentials_count_only_in_their_guest = bundled_test("TEN-GST-001")
test_cluster_objects_stay_in_their_guest = bundled_test("TEN-GST-002")
test_no_privileged_pod_arrives = bundled_test("TEN-GST-003")
test_guests_reach_no_other_pods = bundled_test("TEN-GST-004")
test_the_hosts_quota_holds = bundled_test("TEN-GST-005")
