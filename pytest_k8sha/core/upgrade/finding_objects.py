"""Derives the objects of a stored finding from its messages.

Findings of earlier releases have no object. Neither do those of checks that pass a string as the subject.
"""

from __future__ import annotations

import re

from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text_subjects import LABEL, NAMESPACED, PERSONA, object_in, parse_ref
from pytest_k8sha.core.upgrade.finding_texts import GRANT

_BINDING = re.compile(r"\b(?:Cluster)?RoleBinding [^\s,]+")
_WORKLOAD_OF_BUDGET = re.compile(
    rf"(?: replicas \(|allows no eviction of )({NAMESPACED.pattern})(?:\)|, because)"
)
_CONNECTION_TARGET = re.compile(rf" → ({LABEL})/")
"""The namespace after the arrow in ``… → shop/web``."""


def fields(
    name: str, code: str, message: str, remedy: str
) -> tuple[ObjectRef, tuple[ObjectRef, ...], str]:
    """Returns ``object``, ``related`` and ``symptom_of`` of a failed finding."""
    ref = object_in(name)
    related = []
    if ref.kind == "PodDisruptionBudget" and (workload := _WORKLOAD_OF_BUDGET.search(message)):
        related.append(parse_ref(workload[1]))
    # An autoscaler usually has the name of its workload.
    if code == "single-replica" and "minReplicas" in remedy:
        related.append(ObjectRef("HorizontalPodAutoscaler", ref.name, ref.namespace, ""))

    grant = GRANT.search(message)
    if grant:
        kind, binding_name, _ = grant.groups()
        binding, _, namespace = binding_name.partition("/")
        related.append(ObjectRef(kind, binding, namespace, ""))
    elif match := _BINDING.match(name) or _BINDING.search(code):
        related.append(parse_ref(match[0]))

    persona = PERSONA.match(name)
    if persona:
        related.append(ObjectRef.for_name(persona[1], "User"))
    if " → tenant " in name and (targets := _CONNECTION_TARGET.findall(message)):
        related.append(ObjectRef.for_namespace(min(targets)))

    symptom_of = "single-replica" if "minAvailable: 1 of 1 " in message else ""
    return ref, tuple(other for other in related if other != ref), symptom_of
