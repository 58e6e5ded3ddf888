"""No user of a tenant can raise their own rights."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.rbac import escalation

test_nobody_writes_a_stronger_role = include(escalation.judge_roles)
test_nobody_binds_a_stronger_role = include(escalation.judge_bindings)
test_nobody_impersonates = include(escalation.judge_impersonation)
test_nobody_mints_tokens = include(escalation.judge_tokens)
test_nobody_signs_certificates = include(escalation.judge_certificates)
test_nobody_reaches_kubelets = include(escalation.judge_nodes)
test_nobody_changes_the_machinery = include(escalation.judge_cluster_configuration)
