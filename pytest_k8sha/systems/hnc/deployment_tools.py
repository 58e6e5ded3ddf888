"""Names the source of an object that HNC has propagated. HNC refuses changes to the copy."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.extension import DeploymentTool, labels_of
from pytest_k8sha.systems.hnc import INHERITED_FROM


def _source(obj: Mapping[str, Any]) -> str:
    namespace = labels_of(obj).get(INHERITED_FROM)
    if not namespace:
        return ""
    return f"HNC's source of this object in namespace {namespace}"


DEPLOYMENT_TOOLS = [DeploymentTool(_source, reconciles=True)]
