"""The service account token that a pod mounts."""

from pytest_k8sha.checks.tenancy.pod_isolation import token
from pytest_k8sha.core.catalogue.declaration import include

test_a_mounted_token_gives_no_access_beyond_its_namespace = include(token.judge_replay)
test_no_token_is_mounted_by_default = include(token.judge_automount)
