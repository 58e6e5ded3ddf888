"""The policies of network add-ons are valid, and select pods. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_cilium_policies_have_an_effect = bundled_test("TEN-CIL-001")
test_calico_policies_have_an_effect = bundled_test("TEN-CAL-001")
