"""No user of a tenant can raise their own rights."""

from pytest_k8sha.checks.tenancy.rbac import escalation
from pytest_k8sha.core.catalogue.declaration import include

test_tenants_cannot_write_a_more_privileged_role = include(escalation.judge_roles)
test_tenants_cannot_bind_a_more_privileged_role = include(escalation.judge_bindings)
test_tenants_cannot_impersonate = include(escalation.judge_impersonation)
test_tenants_cannot_get_tokens_of_other_service_accounts = include(escalation.judge_tokens)
test_tenants_cannot_issue_client_certificates = include(escalation.judge_certificates)
test_tenants_cannot_reach_kubelets = include(escalation.judge_nodes)
test_tenants_cannot_change_webhooks_policies_or_apis = include(
    escalation.judge_cluster_configuration
)
