"""The service account token that a pod mounts."""

from pytest_k8sha.rules.check_index import bundled_test

test_a_pods_token_opens_nothing = bundled_test("TEN-TOK-001")
test_no_token_without_asking = bundled_test("TEN-TOK-002")
