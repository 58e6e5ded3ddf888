"""Determines which pods a scoped ResourceQuota counts, and which pods a set of quotas misses.

The rules are those of the quota plugin (kubernetes/kubernetes, pkg/quota/v1/evaluator/core/pods.go,
``podMatchesScopeFunc``).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any


@dataclass(frozen=True)
class PodTraits:
    """The pod properties that quota scopes match. The defaults describe an ordinary pod with resource requests."""

    terminating: bool = False
    best_effort: bool = False
    priority_class: str = ""
    cross_namespace_affinity: bool = False

    def __str__(self) -> str:
        traits = [
            "with activeDeadlineSeconds" if self.terminating else "without activeDeadlineSeconds",
            "of class BestEffort" if self.best_effort else "",
            f"of priority class {self.priority_class}" if self.priority_class else "",
            "with affinity to other namespaces" if self.cross_namespace_affinity else "",
        ]
        return f"pods {' '.join(filter(None, traits))}"


ORDINARY = PodTraits()
OTHER_CLASS = "(any other)"
"""A priority class that no quota names; no class can have this name."""


@dataclass(frozen=True)
class Scope:
    """One scope of a quota, or one expression of its scope selector."""

    name: str
    operator: str = "Exists"
    values: frozenset[str] = frozenset()

    def matches(self, pod: PodTraits) -> bool:
        """A scope that does not apply to pods, such as one for volumes, matches no pod."""
        match self.name:
            case "Terminating" | "NotTerminating":
                return pod.terminating is (self.name == "Terminating")
            case "BestEffort" | "NotBestEffort":
                return pod.best_effort is (self.name == "BestEffort")
            case "CrossNamespacePodAffinity":
                return pod.cross_namespace_affinity
            case "PriorityClass":
                exists = bool(pod.priority_class)
                listed = exists and pod.priority_class in self.values
                return {
                    "In": listed,
                    "NotIn": not listed,
                    "Exists": exists,
                    "DoesNotExist": not exists,
                }[self.operator]
        return False


def scopes_of(spec: Mapping[str, Any]) -> tuple[Scope, ...]:
    """Returns the scopes of a ResourceQuota. A pod must match all of them."""
    expressions = (spec.get("scopeSelector") or {}).get("matchExpressions") or []
    return (
        *(Scope(name) for name in spec.get("scopes") or []),
        *(
            Scope(e["scopeName"], e["operator"], frozenset(e.get("values") or ()))
            for e in expressions
        ),
    )


def uncounted(quotas: Iterable[Sequence[Scope]], *, best_effort: bool = True) -> list[PodTraits]:
    """Returns the pods that no quota counts, the most ordinary first. ``best_effort`` is false for a resource that
    BestEffort pods do not request."""
    listed = [*quotas]
    classes = {value for scopes in listed for scope in scopes for value in scope.values}
    either = (False, True)
    traits = product(
        either, either if best_effort else (False,), ("", *sorted(classes), OTHER_CLASS), either
    )
    pods = [PodTraits(*values) for values in traits]
    return [
        pod
        for pod in pods
        if not any(all(scope.matches(pod) for scope in scopes) for scopes in listed)
    ]
