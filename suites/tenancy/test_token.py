"""The service account token that a pod mounts."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.pod_isolation import token

test_a_pods_token_opens_nothing = include(token.judge_replay)
test_no_token_without_asking = include(token.judge_automount)
