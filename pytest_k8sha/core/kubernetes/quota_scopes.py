"""Determines which pods a scoped ResourceQuota counts, and which pods a set of quotas misses.

The rules are those of the quota plugin (kubernetes/kubernetes, pkg/quota/v1/evaluator/core/pods.go,
``podMatchesScopeFunc``).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, product
from typing import Any

from pytest_k8sha.core.kubernetes.pod_resources import is_best_effort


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
                }.get(self.operator, False)
        return False


def scopes_of(spec: Mapping[str, Any]) -> tuple[Scope, ...]:
    """Returns the scopes of a ResourceQuota. A pod must match all of them."""
    scopes = [Scope(name) for name in spec.get("scopes") or []]
    selector = spec.get("scopeSelector") or {}
    for expression in selector.get("matchExpressions") or []:
        values = frozenset(expression.get("values") or ())
        operator = expression.get("operator", "")
        scopes.append(Scope(expression["scopeName"], operator, values))
    return tuple(scopes)


def traits_of(pod_spec: Mapping[str, Any]) -> PodTraits:
    """Returns the traits of a pod to which the defaults of LimitRanges have been applied."""
    return PodTraits(
        terminating=pod_spec.get("activeDeadlineSeconds") is not None,
        best_effort=is_best_effort(pod_spec),
        priority_class=pod_spec.get("priorityClassName") or "",
        cross_namespace_affinity=_has_cross_namespace_affinity(pod_spec),
    )


def counts_pod(quota: Mapping[str, Any], pod_spec: Mapping[str, Any]) -> bool:
    """Whether a ResourceQuota counts a pod of its namespace."""
    scopes = scopes_of(quota.get("spec") or {})
    return not scopes or _counts(scopes, traits_of(pod_spec))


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


def _has_cross_namespace_affinity(spec: Mapping[str, Any]) -> bool:
    affinity = spec.get("affinity") or {}
    entries: list[Mapping[str, Any]] = []
    for kind in ("podAffinity", "podAntiAffinity"):
        for required_or_preferred in (affinity.get(kind) or {}).values():
            entries.extend(required_or_preferred or ())

    for entry in entries:
        term = entry.get("podAffinityTerm", entry)  # a preferred term is wrapped, with its weight
        if term.get("namespaces") or term.get("namespaceSelector") is not None:
            return True
    return False
