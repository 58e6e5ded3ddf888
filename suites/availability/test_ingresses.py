"""Retries and certificates of Ingresses and Gateways. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_ingresses_try_again = bundled_test("AVL-ING-002")
test_ingress_certificates_are_valid = bundled_test("AVL-CRT-002")
