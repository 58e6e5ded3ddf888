"""Secrets that a pod refers to by name."""

from pytest_k8sha.checks.tenancy.pod_isolation import mounts
from pytest_k8sha.core.catalogue.declaration import include

test_a_neighbours_secret_does_not_mount = include(mounts.judge_named)
test_no_viewer_gets_secrets_through_a_pod = include(mounts.judge_pod_creators)
