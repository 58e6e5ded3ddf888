"""PersistentVolumeClaims are bound, and their data is available to the next pod."""

from pytest_k8sha.rules.check_index import bundled_test

test_claims_are_bound_and_kept = bundled_test("AVL-VOL-001")
test_data_outlive_their_pod = bundled_test("AVL-VOL-002")
