"""The isolation that a tenancy model may promise."""

from __future__ import annotations

PROMISES = {
    "quota": "quotas limit a tenant's use of shared resources",
    "limits": "the size of each container and volume claim is limited",
    "network": "pods of different tenants cannot reach each other",
    "pod-security": "pods with more privileges than the tenant may have are refused",
    "policies": "pods carry the required labels, and their images come from allowed registries",
    "namespaces": "no user or service account of a tenant can create, replace or delete namespaces",
    "lifecycle": "the model creates and deletes tenants with all their objects",
    "object": "an API object describes the tenant, and its status is accurate",
}
"""The values for a check's ``promises=[…]``. If a tenant's model lacks one, the check is *not evaluated*. Every model
must keep tenants out of each other's namespaces, so that is not listed."""
