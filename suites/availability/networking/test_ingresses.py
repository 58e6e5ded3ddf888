"""Retries and certificates of Ingresses and Gateways. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads.networking import ingresses
from pytest_k8sha.suites.availability.networking import ingress_certificates

test_ingresses_retry_on_another_pod = include(ingresses.check_retries)
test_ingress_certificates_are_valid = include(ingress_certificates.check_hosts)
