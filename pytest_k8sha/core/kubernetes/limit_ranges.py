"""The requests and limits that LimitRanges give to containers without their own.

Source: `mergePodResourceRequirements` in plugin/pkg/admission/limitranger.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.pod_resources import written_quantities


def container_defaults(limit_ranges: Iterable[Mapping[str, Any]]) -> dict[str, dict[str, str]]:
    """Returns the defaults of a container, as ``{"requests": {...}, "limits": {...}}``.

    The first LimitRange that has a value wins. The API server completes a manifest
    (``SetDefaults_LimitRangeItem``): the default limit is the maximum, and the default request
    is the default limit, or else the minimum.
    """
    defaults: dict[str, dict[str, str]] = {"requests": {}, "limits": {}}
    for limit_range in limit_ranges:
        for item in (limit_range.get("spec") or {}).get("limits") or []:
            if item.get("type") == "Container":
                limits = {**(item.get("max") or {}), **(item.get("default") or {})}
                requests = {
                    **(item.get("min") or {}),
                    **limits,
                    **(item.get("defaultRequest") or {}),
                }
                defaults = {
                    "requests": requests | defaults["requests"],
                    "limits": limits | defaults["limits"],
                }
    return defaults


def with_defaults(
    container: Mapping[str, Any], defaults: Mapping[str, Mapping[str, str]]
) -> dict[str, Any]:
    """Returns a container as the API server admits it, given the `container_defaults` of its namespace.

    A missing request defaults to the container's own limit before the LimitRanges are applied.
    """
    resources = dict(container.get("resources") or {})
    for field in ("limits", "requests"):
        values = {**defaults[field], **written_quantities(container, field)}
        resources.pop(field, None)
        if values:
            resources[field] = values
    return {**container, "resources": resources}
