"""No user of a tenant can raise their own rights."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy import escalation

test_nobody_writes_a_stronger_role = include(escalation.judge_roles)  # TEN-ESC-001
test_nobody_binds_a_stronger_role = include(escalation.judge_bindings)  # TEN-ESC-002
test_nobody_impersonates = include(escalation.judge_impersonation)  # TEN-ESC-003
test_nobody_mints_tokens = include(escalation.judge_tokens)  # TEN-ESC-004
test_nobody_signs_certificates = include(escalation.judge_certificates)  # TEN-ESC-005
test_nobody_reaches_kubelets = include(escalation.judge_nodes)  # TEN-ESC-006
test_nobody_changes_the_machinery = include(escalation.judge_cluster_configuration)  # TEN-ESC-007
