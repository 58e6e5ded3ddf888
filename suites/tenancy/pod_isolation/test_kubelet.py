"""Kubelets, as a pod reaches them."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import kubelet

test_no_kubelet_answers_without_credentials = include(kubelet.judge_read_only)
