"""What the policies of Kyverno and the constraints of Gatekeeper match. One webhook serves them all, so that its own
rules and selectors do not show what each of them leaves out."""

from __future__ import annotations

from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from pytest_k8sha.kube.selectors import selects
from pytest_k8sha.tenancy.admission_rules import WORKLOADS

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from pytest_k8sha.fleet.cluster import Cluster
    from pytest_k8sha.workloads.model import Object

KYVERNO, GATEKEEPER = "kyverno.io", "constraints.gatekeeper.sh"
_OPPOSITES = {"In": "NotIn", "NotIn": "In", "Exists": "DoesNotExist", "DoesNotExist": "Exists"}


@dataclass(frozen=True)
class EngineRule:
    """An enforced rule. An object or a namespace that misses one of the selectors may escape it. ``only_new`` are the
    kinds of workloads that it judges on CREATE and not on UPDATE."""

    name: str
    object_selectors: list[Object]
    namespace_selectors: list[Object]
    only_new: tuple[str, ...] = ()


def read(cluster: Cluster, namespace: str) -> Iterator[EngineRule]:
    """The rules that apply to a namespace. Raises `ApiError` and `TransportError`."""
    for kind in cluster.kinds:
        if kind.group == GATEKEEPER or (kind.group == KYVERNO and kind.kind in {"ClusterPolicy", "Policy"}):
            metadata = cluster.resource("v1", "Namespace").get(namespace)["metadata"]
            for obj in cluster.resource(kind.api_version, kind.kind).list(namespace if kind.namespaced else ""):
                yield from (kyverno_rules if kind.group == KYVERNO else gatekeeper_rules)(obj, metadata)


def gatekeeper_rules(constraint: Object, namespace: Mapping[str, Any]) -> Iterator[EngineRule]:
    """The constraint as a rule, if it is enforced in the namespace with this metadata."""
    spec = constraint.get("spec") or {}
    match = spec.get("match") or {}
    if spec.get("enforcementAction") not in {"dryrun", "warn"} and _covers(match, namespace):
        name = f"{constraint['kind']} {constraint['metadata']['name']}"
        yield EngineRule(name, [match.get("labelSelector") or {}], [match.get("namespaceSelector") or {}])


def kyverno_rules(policy: Object, namespace: Mapping[str, Any]) -> Iterator[EngineRule]:
    """The validating rules of a policy that are enforced in the namespace with this metadata."""
    spec = policy["spec"]
    for rule in spec.get("rules") or []:
        action = (rule.get("validate") or {}).get("failureAction") or spec.get("validationFailureAction") or ""
        matches = [entry for entry in _filters(rule.get("match")) if _covers(entry, namespace)]
        if not (rule.get("validate") and action.lower() == "enforce" and matches):
            continue
        objects, namespaces = (
            [
                *(entry[key] for entry in matches if entry.get(key)),
                *(_negated(entry[key]) for entry in _filters(rule.get("exclude")) if entry.get(key)),
            ]
            for key in ("selector", "namespaceSelector")
        )
        only_new = tuple(sorted(_workloads(matches, "CREATE") - _workloads(matches, "UPDATE")))
        yield EngineRule(f"{policy['kind']} {policy['metadata']['name']}/{rule['name']}", objects, namespaces, only_new)


def _filters(match: Object | None) -> list[Object]:
    entries = [match, *(match.get("any") or []), *(match.get("all") or [])] if match else []
    return [entry["resources"] for entry in entries if entry.get("resources")]


def _workloads(filters: list[Object], operation: str) -> set[str]:
    """Pods are among them, since Kyverno applies a rule for pods to the templates of workloads too."""
    plurals = {"pods", *(resource for _, resource in WORKLOADS)}
    matching = [entry for entry in filters if operation in (entry.get("operations") or [operation])]
    return plurals & {f"{kind.rpartition('/')[2].lower()}s" for entry in matching for kind in entry.get("kinds") or []}


def _covers(match: Object, namespace: Mapping[str, Any]) -> bool:
    return (
        any(fnmatchcase(namespace["name"], pattern) for pattern in match.get("namespaces") or ["*"])
        and not any(fnmatchcase(namespace["name"], pattern) for pattern in match.get("excludedNamespaces") or [])
        and selects(match.get("namespaceSelector") or {}, namespace.get("labels") or {})
    )


def _negated(selector: Object) -> Object:
    """The opposite of each requirement of an exclusion; a letter takes the place of Kyverno's wildcards."""
    letters = str.maketrans("*?", "xx")
    expressions = [
        {"key": key.translate(letters), "operator": "NotIn", "values": [value.translate(letters)]}
        for key, value in (selector.get("matchLabels") or {}).items()
    ]
    expressions += [
        {**entry, "operator": _OPPOSITES[entry["operator"]]} for entry in selector.get("matchExpressions") or []
    ]
    return {"matchExpressions": expressions}
