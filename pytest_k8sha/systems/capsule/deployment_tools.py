"""Names the Capsule object that would revert a direct change."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.extension import DeploymentTool, labels_of
from pytest_k8sha.systems.capsule import CREATED_BY, TENANT_LABELS


def _source(obj: Mapping[str, Any]) -> str:
    """Names the object of Capsule that manages this one; empty if there is none.

    The quotas, policies and bindings of a Tenant name it as their controller, and need no entry
    here.
    """
    labels = labels_of(obj)
    if CREATED_BY in labels:
        is_copy = labels[CREATED_BY] == "replications"
        if is_copy:
            return "A TenantResource or GlobalTenantResource of Capsule"
        return "The CapsuleConfiguration"

    tenant = labels.get(TENANT_LABELS[0])
    if tenant and obj.get("kind") == "Namespace":
        return f"Capsule's Tenant {tenant}"
    return ""


DEPLOYMENT_TOOLS = [DeploymentTool(_source, reconciles=True)]
