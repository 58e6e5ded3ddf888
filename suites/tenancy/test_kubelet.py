"""Kubelets, as a pod reaches them."""

from pytest_k8sha.rules.check_index import bundled_test

test_kubelets_keep_to_themselves = bundled_test("TEN-POV-002")
