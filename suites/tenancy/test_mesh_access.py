"""A service mesh enforces its policies on real requests."""

from pytest_k8sha.rules.check_index import bundled_test

test_istio_policies_are_effective = bundled_test("TEN-IST-001")
test_istio_requires_mtls = bundled_test("TEN-IST-002")
test_plaintext_is_refused = bundled_test("TEN-MSH-001")
test_only_allowed_requests_pass = bundled_test("TEN-MSH-002")
test_a_token_is_required = bundled_test("TEN-MSH-003")
