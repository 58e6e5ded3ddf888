"""What the programs of a release may do. On simulated nodes they do not run, so their roles are the only evidence."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.systems.helm.releases.objects import hook_events

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.kubernetes.objects import Object


def grants(history: History, resource: str, verbs: set[str], *, only_hooks: bool = False) -> bool:
    """Whether a role that Helm has written allows one of the verbs on a resource."""
    for step in history.steps:
        for write in step.operation.writes:
            is_relevant = hook_events(write.answer) or not only_hooks
            if write.is_stored and is_relevant and _allows(write.answer, resource, verbs):
                return True
    return False


def _allows(obj: Object, resource: str, verbs: set[str]) -> bool:
    if value_at(obj, "roleRef.name") == "cluster-admin":
        return True

    group = "apiextensions.k8s.io" if resource == "customresourcedefinitions" else ""
    for rule in obj.get("rules") or ():
        has_group = {group, "*"} & set(rule.get("apiGroups") or ())
        has_resource = {resource, "*"} & set(rule.get("resources") or ())
        if has_group and has_resource and {*verbs, "*"} & set(rule["verbs"]):
            return True
    return False
