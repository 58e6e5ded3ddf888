"""Operators that group namespaces into tenants, and the admission controller Polaris."""

from pytest_k8sha.checks.tenancy.fair_share import shared_quota
from pytest_k8sha.checks.tenancy.provisioning import inherited_policies
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.capsule import checks as capsule
from pytest_k8sha.systems.hnc import checks as hnc
from pytest_k8sha.systems.polaris import checks as polaris
from pytest_k8sha.systems.rancher import checks as rancher
from pytest_k8sha.systems.tenant_crd import checks as tenant_crd

test_the_quota_holds_across_namespaces = include(shared_quota.judge_total)
test_inherited_policies_cannot_be_removed = include(inherited_policies.judge_inherited)
test_capsule_enforces_tenant_limits = include(capsule.check_limits)
test_capsule_tenants_are_ready = include(capsule.check_status)
test_capsule_confines_owners = include(capsule.check_configuration)
test_capsule_replications_are_ready = include(capsule.check_replication)
test_hnc_propagates_policies = include(hnc.check_propagation)
test_hnc_hierarchies_are_in_effect = include(hnc.check_hierarchies)
test_rancher_projects_are_valid = include(rancher.check_project)
test_rancher_namespaces_have_their_quota = include(rancher.check_namespaces)
test_tenant_objects_are_consistent = include(tenant_crd.check_spec)
test_tenant_objects_are_active = include(tenant_crd.check_status)
test_polaris_refuses_pods_with_host_access = include(polaris.check_webhook)
