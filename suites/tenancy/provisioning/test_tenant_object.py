"""Tenants that are API objects: their namespaces match the spec, and their status is correct."""

from pytest_k8sha.checks.tenancy.provisioning import tenant_object
from pytest_k8sha.core.catalogue.declaration import include

test_each_namespace_matches_the_tenant_spec = include(tenant_object.judge_spec)
test_the_tenant_status_is_correct = include(tenant_object.judge_status)
