"""Operators that group namespaces into tenants, and the admission controller Polaris."""

from pytest_k8sha.rules.check_index import bundled_test

test_the_quota_holds_across_namespaces = bundled_test("TEN-GRP-001")
test_inherited_policies_stay = bundled_test("TEN-GRP-002")
test_capsule_tenants_are_bounded = bundled_test("TEN-CAP-001")
test_capsule_tenants_are_ready = bundled_test("TEN-CAP-002")
test_capsule_confines_owners = bundled_test("TEN-CAP-003")
test_capsule_replications_are_ready = bundled_test("TEN-CAP-004")
test_hnc_propagates_policies = bundled_test("TEN-HNC-001")
test_hnc_hierarchies_are_in_effect = bundled_test("TEN-HNC-002")
test_rancher_projects_are_valid = bundled_test("TEN-RAN-001")
test_rancher_namespaces_have_their_quota = bundled_test("TEN-RAN-002")
test_tenant_objects_are_consistent = bundled_test("TEN-TCR-001")
test_tenant_objects_are_active = bundled_test("TEN-TCR-002")
test_polaris_denies = bundled_test("TEN-PLR-001")
