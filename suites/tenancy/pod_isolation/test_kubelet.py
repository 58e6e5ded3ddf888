"""Kubelets, as a pod reaches them."""

from pytest_k8sha.checks.tenancy.pod_isolation import kubelet
from pytest_k8sha.core.catalogue.declaration import include

test_no_kubelet_answers_without_credentials = include(kubelet.judge_read_only)
