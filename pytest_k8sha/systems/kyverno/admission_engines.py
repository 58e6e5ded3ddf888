"""Reads the match and exclude conditions of Kyverno policies."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.models.admission.admission_rules import WORKLOADS
from pytest_k8sha.models.admission.policy_engines import EngineRule, matches_namespace

if TYPE_CHECKING:
    from pytest_k8sha.extension import AdmissionEngine, Kind, Object

GROUP = "kyverno.io"
_OPPOSITES = {"In": "NotIn", "NotIn": "In", "Exists": "DoesNotExist", "DoesNotExist": "Exists"}


class Kyverno:
    """The `AdmissionEngine` for Kyverno."""

    def is_policy(self, kind: Kind) -> bool:
        return kind.group == GROUP and kind.kind in {"ClusterPolicy", "Policy"}

    def rules(self, policy: Object, namespace: Mapping[str, Any]) -> Iterator[EngineRule]:
        """Yields the validating rules of a policy that are enforced in the namespace with this metadata."""
        spec = policy["spec"]
        for rule in spec.get("rules") or []:
            validate = rule.get("validate") or {}
            action = validate.get("failureAction") or spec.get("validationFailureAction") or ""
            filters = _filters(rule.get("match"))
            matches = [entry for entry in filters if matches_namespace(entry, namespace)]
            if not (validate and action.lower() == "enforce" and matches):
                continue

            exclusions = _filters(rule.get("exclude"))
            objects = _selectors("selector", matches, exclusions)
            namespaces = _selectors("namespaceSelector", matches, exclusions)
            only_new = _workloads(matches, "CREATE") - _workloads(matches, "UPDATE")
            name = f"{policy['kind']} {policy['metadata']['name']}/{rule['name']}"
            code = [rule.get("preconditions"), rule.get("celPreconditions"), validate]
            yield EngineRule(name, objects, namespaces, tuple(sorted(only_new)), code)


def _selectors(key: str, matches: list[Object], exclusions: list[Object]) -> list[Any]:
    """Returns the selectors under ``key`` that limit a rule. Those of its exclusions are negated."""
    required = [entry[key] for entry in matches if entry.get(key)]
    negated = [_negated(entry[key]) for entry in exclusions if entry.get(key)]
    return [*required, *negated]


def _filters(match: Object | None) -> list[Object]:
    entries = [match, *(match.get("any") or []), *(match.get("all") or [])] if match else []
    return [entry["resources"] for entry in entries if entry.get("resources")]


def _workloads(filters: list[Object], operation: str) -> set[str]:
    """Returns the workload resources that the filters match for an operation."""
    matched = set()
    for entry in filters:
        if entry.get("operations") and operation not in entry["operations"]:
            continue
        for qualified_kind in entry.get("kinds") or []:
            kind = qualified_kind.rpartition("/")[2]
            matched.add(f"{kind.lower()}s")

    # Pods count, because Kyverno also applies the rules for pods to pod templates.
    workloads = {"pods", *(resource for _, resource in WORKLOADS)}
    return workloads & matched


def _negated(selector: Object) -> Object:
    """Negates each requirement of an exclusion. Kyverno's wildcards are replaced with a letter."""
    letters = str.maketrans("*?", "xx")
    expressions = [
        {"key": key.translate(letters), "operator": "NotIn", "values": [value.translate(letters)]}
        for key, value in (selector.get("matchLabels") or {}).items()
    ]
    opposites = [
        {**e, "operator": _OPPOSITES[e["operator"]]} for e in selector.get("matchExpressions") or []
    ]
    return {"matchExpressions": expressions + opposites}


ADMISSION_ENGINES: list[AdmissionEngine] = [Kyverno()]
