"""Retries and certificates of Ingresses and Gateways. Read-only."""

from pytest_k8sha.checks.availability.networking import ingress_certificates, ingresses
from pytest_k8sha.core.catalogue.declaration import include

test_ingresses_retry_on_another_pod = include(ingresses.check_retries)
test_ingress_certificates_are_valid = include(ingress_certificates.check_hosts)
