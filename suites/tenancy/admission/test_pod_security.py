"""Pod Security: every field that leads out of a container is refused, wherever a pod can have it."""

from pytest_k8sha.checks.tenancy.admission import (
    podsecurity,
    podsecurity_labels,
    podsecurity_workloads,
)
from pytest_k8sha.core.catalogue.declaration import include

test_baseline_fields_are_refused = include(podsecurity.check_containers)
test_baseline_fields_are_refused_in_init_containers = include(podsecurity.check_init_containers)
test_fields_are_refused_in_ephemeral_containers = include(podsecurity.judge_ephemeral)
test_restricted_fields_are_refused = include(podsecurity.judge_restricted)
test_a_deployment_creates_no_forbidden_pod = include(podsecurity_workloads.judge_deployment)
test_pod_security_labels = include(podsecurity_labels.judge_labels)
test_runtime_classes_are_not_exempt = include(podsecurity.judge_runtimes)
