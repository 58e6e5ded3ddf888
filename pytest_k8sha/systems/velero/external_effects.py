"""Finds the resources of a backup that have effects outside their namespace. A trial restore in the same cluster
excludes them.

Two objects that claim one address may both be rejected, as Contour does with two HTTPProxies of one name. Cleaning up
an object that represents an external resource may delete that resource.
"""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from fnmatch import fnmatchcase
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.backup.manifests.backup import Key
    from pytest_k8sha.extension import Object
    from pytest_k8sha.systems.velero.archive import Stored
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

_PATTERNS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
AT_WORK: Mapping[str, tuple[str, ...]] = {
    reason: tuple(patterns) for reason, patterns in _PATTERNS.items()
}
"""Patterns of Velero resource names, by the reason for excluding them. No list is complete, so a plan can add its
own."""

REACHED = "a Service is exposed externally, and a copy would take over its address; Velero excludes whole kinds"
_DNS = "external-dns."
"""The prefix of the annotations that give a Service an external DNS name."""


def unwanted(stored: Stored, plan: VeleroPlan) -> dict[str, str]:
    """Returns the resources of a backup whose kind the plan excludes, each with the reason."""
    return {
        stored.resources[key]: "the plan excludes its kind"
        for key in stored.objects
        if key.kind in plan.excluded
    }


def left_out(stored: Stored, plan: VeleroPlan) -> dict[str, str]:
    """Returns the resources that a trial restore in the same cluster excludes, each with the reason."""
    objects = {key: obj for key, obj in stored.objects.items() if key.namespace in plan.namespaces}
    return of_objects(objects, stored.resources) | unwanted(stored, plan)


def of_objects(objects: Mapping[Key, Object], resources: Mapping[Key, str]) -> dict[str, str]:
    """Returns the ``resources`` with external effects, each with the reason. ``objects`` are those to restore."""
    excluded = {}
    for resource in resources.values():
        for reason, patterns in AT_WORK.items():
            if any(fnmatchcase(resource, pattern) for pattern in patterns):
                excluded[resource] = reason

    for key, obj in objects.items():
        is_service = (key.group, key.kind) == ("", "Service")
        if is_service and _is_exposed(obj):
            excluded[resources[key]] = REACHED

    return excluded


def _is_exposed(service: Mapping[str, Any]) -> bool:
    """Whether a Service has an external address or name that a restored copy would take over or share."""
    spec = service.get("spec") or {}
    annotations = service["metadata"].get("annotations") or {}
    has_dns_name = any(key.startswith(_DNS) for key in annotations)
    return spec.get("type") == "LoadBalancer" or bool(spec.get("externalIPs")) or has_dns_name
