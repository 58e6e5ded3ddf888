"""Evaluates ValidatingAdmissionPolicies for a new pod, within the subset of CEL that `match_conditions` supports."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.rules.workloads import match_conditions

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.admission_requests import Request
    from pytest_k8sha.rules.workloads.objects import Object
    from pytest_k8sha.rules.workloads.restarts.lookup import Lookup

_ANY = [{"apiGroups": ["*"], "operations": ["*"], "resources": ["*"]}]


def bound(lookup: Lookup, kind: str, request: Request, relaxed: Collection[str] = ()) -> Iterator[Object]:
    """The policies of a kind that a binding enforces for the request. Warnings and audits do not count, except
    for the ``relaxed`` policies, which deny in the source of a copy."""
    for binding in lookup.by_name(f"{kind}Binding").values():
        spec = binding["spec"]
        enforced = "Deny" in spec.get("validationActions", ["Deny"]) or spec["policyName"] in relaxed
        policy = lookup.find(kind, spec["policyName"]) if enforced else None
        if policy and all(
            _matches(m or {}, request) for m in (policy["spec"].get("matchConstraints"), spec.get("matchResources"))
        ):
            yield policy


def denial(policy: Object, request: Request) -> str | None:
    """The message with which a bound policy denies the request: empty if it admits it, None if that is unknown."""
    spec = policy["spec"]
    variables = {**request.variables(), "namespaceObject": request.namespace}
    variables = match_conditions.bind(spec.get("variables") or (), variables)

    def results(field: str) -> list[bool | None]:
        return [match_conditions.evaluate(rule["expression"], variables) for rule in spec.get(field) or ()]

    applies, valid = match_conditions.all_of(results("matchConditions")), results("validations")
    if spec.get("paramKind"):  # the binding decides what happens if the parameters are missing
        return None
    if applies is False or all(valid):
        return ""
    if applies and False in valid:
        return message(spec["validations"][valid.index(False)])
    return None


def message(validation: Object) -> str:
    """The fixed message of a validation. Unlike a ``messageExpression``, it cannot quote the pod."""
    return str(validation.get("message") or f"failed expression: {validation['expression'].strip()}").strip()


def _matches(resources: Object, request: Request) -> bool:
    def unnamed(rules: list[Object]) -> list[Object]:
        return [rule for rule in rules if not rule.get("resourceNames")]

    included = request.matched_by({**resources, "rules": unnamed(resources.get("resourceRules") or _ANY)})
    return bool(included) and not request.matched_by({"rules": unnamed(resources.get("excludeResourceRules") or [])})
