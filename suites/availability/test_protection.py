"""Protection of the control plane: certificates, encryption at rest and the audit log."""

from pytest_k8sha.rules.check_index import bundled_test

test_certificates_are_valid = bundled_test("AVL-CRT-001")
test_secrets_are_encrypted_at_rest = bundled_test("AVL-ENC-001")
test_requests_are_audited = bundled_test("AVL-AUD-001")
