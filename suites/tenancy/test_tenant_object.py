"""Tenants that are API objects: their namespaces match the spec, and their status is correct."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.provisioning import tenant_object

test_the_object_is_honoured = include(tenant_object.judge_spec)
test_the_status_is_true = include(tenant_object.judge_status)
