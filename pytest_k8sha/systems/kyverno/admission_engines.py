"""Reads the match and exclude conditions of Kyverno policies."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.rules.tenancy.admission_rules import WORKLOADS
from pytest_k8sha.rules.tenancy.policy_engines import EngineRule, matches_namespace

if TYPE_CHECKING:
    from pytest_k8sha.extension import AdmissionEngine, Kind, Object

GROUP = "kyverno.io"
_OPPOSITES = {"In": "NotIn", "NotIn": "In", "Exists": "DoesNotExist", "DoesNotExist": "Exists"}


def kyverno_rules(policy: Object, namespace: Mapping[str, Any]) -> Iterator[EngineRule]:
    """Yields the validating rules of a policy that are enforced in the namespace with this metadata."""
    spec = policy["spec"]
    for rule in spec.get("rules") or []:
        action = (
            (rule.get("validate") or {}).get("failureAction")
            or spec.get("validationFailureAction")
            or ""
        )
        matches = [
            entry for entry in _filters(rule.get("match")) if matches_namespace(entry, namespace)
        ]
        if not (rule.get("validate") and action.lower() == "enforce" and matches):
            continue

        objects, namespaces = (
            [
                *(entry[key] for entry in matches if entry.get(key)),
                *(
                    _negated(entry[key])
                    for entry in _filters(rule.get("exclude"))
                    if entry.get(key)
                ),
            ]
            for key in ("selector", "namespaceSelector")
        )
        only_new = tuple(sorted(_workloads(matches, "CREATE") - _workloads(matches, "UPDATE")))
        yield EngineRule(
            f"{policy['kind']} {policy['metadata']['name']}/{rule['name']}",
            objects,
            namespaces,
            only_new,
        )


def _filters(match: Object | None) -> list[Object]:
    entries = [match, *(match.get("any") or []), *(match.get("all") or [])] if match else []
    return [entry["resources"] for entry in entries if entry.get("resources")]


def _workloads(filters: list[Object], operation: str) -> set[str]:
    """Returns the workload resources that match. Includes pods: Kyverno also applies pod rules to pod templates."""
    plurals = {"pods", *(resource for _, resource in WORKLOADS)}
    matching = [entry for entry in filters if operation in (entry.get("operations") or [operation])]
    return plurals & {
        f"{kind.rpartition('/')[2].lower()}s"
        for entry in matching
        for kind in entry.get("kinds") or []
    }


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


class Kyverno:
    """The `AdmissionEngine` for Kyverno."""

    def is_policy(self, kind: Kind) -> bool:
        return kind.group == GROUP and kind.kind in {"ClusterPolicy", "Policy"}

    def rules(self, policy: Object, namespace: Mapping[str, Any]) -> Iterator[EngineRule]:
        return kyverno_rules(policy, namespace)


ADMISSION_ENGINES: list[AdmissionEngine] = [Kyverno()]
