"""Secrets that a pod refers to by name."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import mounts

test_a_neighbours_secret_does_not_mount = include(mounts.judge_named)
test_no_viewer_gets_secrets_through_a_pod = include(mounts.judge_pod_creators)
