"""Node selectors and required node affinity, as the scheduler evaluates them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.kube.selectors import selects

if TYPE_CHECKING:
    from collections.abc import Mapping


def matches(pod_spec: Mapping[str, Any], node: Mapping[str, Any]) -> bool:
    """Whether the node has all labels of the ``nodeSelector``, and matches one term of the required affinity."""
    labels = node["metadata"].get("labels") or {}
    if not (pod_spec.get("nodeSelector") or {}).items() <= labels.items():
        return False
    affinity = (pod_spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    if not required:
        return True
    values = {"matchExpressions": labels, "matchFields": {"metadata.name": node["metadata"]["name"]}}
    for term in required.get("nodeSelectorTerms") or []:
        results = [_holds(requirement, values[key]) for key in values for requirement in term.get(key) or []]
        if results and all(results):  # an empty term matches no node
            return True
    return False


def _holds(requirement: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    operator = requirement.get("operator")
    if operator not in {"Gt", "Lt"}:
        return selects({"matchExpressions": [requirement]}, labels)
    try:
        actual, bound = int(labels[requirement["key"]]), int(requirement["values"][0])
    except (LookupError, ValueError):
        return False
    return actual > bound if operator == "Gt" else actual < bound
