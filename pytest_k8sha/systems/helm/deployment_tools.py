"""Recognizes the objects of a Helm release, and lets ``apply`` take charts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.extension import DeploymentTool, PackageFormat, annotations_of
from pytest_k8sha.systems.helm import charts


def _release(obj: Mapping[str, Any]) -> str:
    """The label ``app.kubernetes.io/managed-by`` is not enough: the output of ``helm template`` has it too."""
    name, namespace = (annotations_of(obj).get(f"meta.helm.sh/release-{key}") for key in ("name", "namespace"))
    return f"Helm release {namespace}/{name}" if name and namespace else ""


DEPLOYMENT_TOOLS = [
    DeploymentTool(
        _release,
        keeps=lambda obj: annotations_of(obj).get("helm.sh/resource-policy") == "keep",
        is_hook=lambda obj: "helm.sh/hook" in annotations_of(obj),
        package_format=PackageFormat(charts.is_chart, charts.render),
        patch_field=lambda _: "the kustomization.yaml of a post-renderer, if the chart has no values for these fields",
    )
]
