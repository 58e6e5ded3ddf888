"""Derives the labels of a node that a pod and its volumes can use."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain, product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.models.scheduler.spread_terms import required_affinity
from pytest_k8sha.models.scheduler.volumes import affinity_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

Requirements = Sequence[Mapping[str, Any]]


def required_labels(
    pod_spec: Object, volumes: Sequence[Object], name: str = "node", turn: int = 0
) -> dict[str, str | None] | None:
    """Returns the labels, with None for one that must be absent. Returns None for contradictory requirements.

    A label that can have any value gets the node's ``name``, so the node is a new topology domain. ``turn`` chooses
    among several allowed values. A required node name has the key `node_affinity.NODE_NAME`.
    """
    specs = [pod_spec, *(affinity_of(volume, zone_labels=True) for volume in volumes)]
    for terms in product(*map(node_affinity.terms, specs)):
        labels = _satisfying(list(chain(*terms)), name, turn)
        if labels is None:
            continue

        for key in _topology_keys(pod_spec):
            labels.setdefault(key, name)
        if pod_spec.get("nodeName"):
            labels[node_affinity.NODE_NAME] = pod_spec["nodeName"]
        return labels
    return None


def _satisfying(requirements: Requirements, name: str, turn: int) -> dict[str, str | None] | None:
    labels: dict[str, str | None] = {}
    for key in sorted({requirement["key"] for requirement in requirements}):
        of_key = [requirement for requirement in requirements if requirement["key"] == key]
        allowed = [value for value in _candidates(of_key, name) if _all_hold(of_key, {key: value})]
        if allowed:
            labels[key] = allowed[turn % len(allowed)]
        elif _all_hold(of_key, {}):
            labels[key] = None
        else:
            return None
    return labels


def _all_hold(requirements: Requirements, labels: Mapping[str, str]) -> bool:
    return all(node_affinity.holds(requirement, labels) for requirement in requirements)


def _candidates(requirements: Requirements, name: str) -> list[str]:
    values = {name}
    for requirement in requirements:
        for value in requirement.get("values") or ():
            values.add(value)
            if requirement["operator"] in {"Gt", "Lt"} and value.isdecimal():
                values |= {str(int(value) + 1), "0"}
    return sorted(values)


def _topology_keys(pod_spec: Object) -> list[str]:
    constraints = pod_spec.get("topologySpreadConstraints") or ()
    terms = [term for term in constraints if term["whenUnsatisfiable"] == "DoNotSchedule"]
    terms += required_affinity(pod_spec, "podAffinity")
    terms += required_affinity(pod_spec, "podAntiAffinity")
    return [term["topologyKey"] for term in terms]
