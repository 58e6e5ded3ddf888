"""Checks for the Tenant objects of the tenancy model ``tenant-crd``, which is part of the core."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Tenant CRD", __name__, reads=[ReadRule("multitenancy.example.com", ["tenants"], ["tenancy"])]
)
