"""Protection of the control plane: certificates, encryption at rest and the audit log."""

from pytest_k8sha.checks.availability.control_plane import certificates, encryption_and_audit
from pytest_k8sha.core.catalogue.declaration import include

test_certificates_are_valid = include(certificates.check_certificates)
test_secrets_are_encrypted_at_rest = include(encryption_and_audit.check_encryption)
test_requests_are_audited = include(encryption_and_audit.check_audit_log)
