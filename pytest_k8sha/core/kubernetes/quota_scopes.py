"""Determines which pods a scoped ResourceQuota counts, and which pods a set of quotas misses.

The rules are those of the quota plugin (kubernetes/kubernetes, pkg/quota/v1/evaluator/core/pods.go,
``podMatchesScopeFunc``).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, product
from typing import Any


@dataclass(frozen=True)
class PodTraits:
    """The pod properties that quota scopes match. The defaults describe an ordinary pod with resource requests."""

    terminating: bool = False
    best_effort: bool = False
    priority_class: str = ""
    cross_namespace_affinity: bool = False

    def __str__(self) -> str:
        with_deadline = "with" if self.terminating else "without"
        traits = [f"{with_deadline} activeDeadlineSeconds"]
        if self.best_effort:
            traits.append("of class BestEffort")
        if self.priority_class:
            traits.append(f"of priority class {self.priority_class}")
        if self.cross_namespace_affinity:
            traits.append("with affinity to other namespaces")
        return f"pods {' '.join(traits)}"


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
        """Whether a pod is in this scope. A scope for other objects, such as volumes, matches no pod."""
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
    scopes = [Scope(name) for name in spec.get("scopes") or []]
    selector = spec.get("scopeSelector") or {}
    for expression in selector.get("matchExpressions") or []:
        values = frozenset(expression.get("values") or ())
        scopes.append(Scope(expression["scopeName"], expression["operator"], values))
    return tuple(scopes)


def uncounted(quotas: Iterable[Sequence[Scope]], *, best_effort: bool = True) -> list[PodTraits]:
    """Returns the pods that no quota counts, the most ordinary first. ``best_effort`` is false for a resource that
    BestEffort pods do not request."""
    quotas = list(quotas)
    named_classes: set[str] = set()
    for scope in chain.from_iterable(quotas):
        named_classes |= scope.values

    either = (False, True)
    best_efforts = either if best_effort else (False,)
    classes = ("", *sorted(named_classes), OTHER_CLASS)

    missed = []
    for traits in product(either, best_efforts, classes, either):
        pod = PodTraits(*traits)
        if not any(_counts(scopes, pod) for scopes in quotas):
            missed.append(pod)
    return missed


def _counts(scopes: Sequence[Scope], pod: PodTraits) -> bool:
    return all(scope.matches(pod) for scope in scopes)
