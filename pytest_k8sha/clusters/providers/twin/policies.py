"""Finds the admission policies that a copy cannot evaluate, and makes them warn instead of deny."""

from __future__ import annotations

import json
import re
from itertools import chain
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, annotated
from pytest_k8sha.core.kubernetes.objects import annotations_of, group_of, name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

POLICIES = "validatingadmissionpolicies.admissionregistration.k8s.io"
BINDINGS = "validatingadmissionpolicybindings.admissionregistration.k8s.io"
NOT_ENFORCED = "k8sha.dev/not-enforced"
"""An annotation of a policy, with the reason."""
_REDACTED_FIELD = re.compile(
    r"[.?'\"](args|command|httpHeaders|volumeAttributes|parameters|data|binaryData)\b"
)


def unenforced(snapshot: ClusterSnapshot) -> dict[str, str]:
    """Returns the policies that deny in the source and only warn in a copy, each with the reason."""
    reasons = {}
    for policy in snapshot[POLICIES]:
        reason = annotations_of(policy).get(NOT_ENFORCED)
        if reason:
            reasons[name_of(policy)] = reason
    return reasons


def relax(snapshot: ClusterSnapshot) -> None:
    """Changes the snapshot so that each policy that a copy cannot evaluate warns instead of denying."""
    bindings = snapshot[BINDINGS]
    denying = {binding["spec"].get("policyName") for binding in bindings if _denies(binding)}
    if not denying:
        return

    redacted_annotations = _redacted_annotations(snapshot)
    for index, policy in enumerate(snapshot[POLICIES]):
        if name_of(policy) not in denying:
            continue

        reason = _why_not_evaluable(policy, snapshot, redacted_annotations)
        if reason:
            relaxed = _with_spec(policy, failurePolicy="Ignore")
            snapshot[POLICIES][index] = annotated(relaxed, {NOT_ENFORCED: reason})

    relaxed_names = unenforced(snapshot)
    for index, binding in enumerate(bindings):
        if _denies(binding) and binding["spec"].get("policyName") in relaxed_names:
            bindings[index] = _with_spec(binding, validationActions=["Warn"])


def _with_spec(obj: Object, **fields: object) -> Object:
    """Returns a changed copy, because the objects of a snapshot may share their parts."""
    return {**obj, "spec": {**obj["spec"], **fields}}


def _redacted_annotations(snapshot: ClusterSnapshot) -> set[str]:
    """Returns the keys of the annotations that have a placeholder as their value on any object."""
    keys = set()
    for obj in chain.from_iterable(snapshot.objects.values()):
        for key, value in annotations_of(obj).items():
            if PLACEHOLDER.fullmatch(value):
                keys.add(key)
    return keys


def _denies(binding: Object) -> bool:
    return "Deny" in (value_at(binding, "spec.validationActions") or ())


def _why_not_evaluable(
    policy: Object, snapshot: ClusterSnapshot, redacted_annotations: set[str]
) -> str:
    """Returns what a policy reads that the snapshot lacks; empty if it lacks nothing.

    The CEL expressions are not parsed. They are only searched for the names of redacted fields.
    """
    spec = policy["spec"]
    parameters = spec.get("paramKind")
    if parameters and _lacks_values(snapshot, group_of(parameters), parameters["kind"]):
        return f"the values of its parameters ({parameters['kind']}) were not copied"

    code = _expressions(spec)
    if re.search(r"[.?'\"]env\b", code) and re.search(r"[.?'\"]value\b", code):
        return "it reads environment values, which were not copied"

    field = _REDACTED_FIELD.search(code)
    if field:
        return f"it reads {field[1]}, whose values were not copied"

    if "annotations" in code:
        # A key is either quoted, as in annotations['a.io/b'], or selected, as in annotations.b.
        words = re.findall(r"[\w./-]+", code) + re.findall(r"\w+", code)
        keys = redacted_annotations.intersection(words)
        if keys:
            return f"it reads the annotation {min(keys)}, whose value was not copied"

    lacks_rbac = any(name.endswith(".rbac.authorization.k8s.io") for name in snapshot.unread)
    if "authorizer" in code and lacks_rbac:
        return "it checks permissions, which could not be read"

    if ".spec" in code and _matches_only_custom_resources(spec):
        return "it reads custom resources, whose values were not copied"
    return ""


def _expressions(spec: Object) -> str:
    """Returns the CEL expressions that decide a policy's result, as one text."""
    expressions = []
    for key in ("validations", "variables", "matchConditions"):
        expressions += [entry["expression"] for entry in spec.get(key) or ()]
    return " ".join(expressions)


def _matches_only_custom_resources(spec: Object) -> bool:
    groups = set[str]()
    for rule in value_at(spec, "matchConstraints.resourceRules") or ():
        groups.update(rule.get("apiGroups") or ())
    return bool(groups) and groups.isdisjoint({"*", *BUILT_IN_GROUPS})


def _lacks_values(snapshot: ClusterSnapshot, group: str, kind: str) -> bool:
    """Whether the objects of a kind could not be read, or have redacted values."""
    objects = snapshot.of_kind(group, kind)
    if not objects:
        # The plural begins with the kind, except for its last letter: Policy, policies.
        stem = kind.lower()[:-1]
        return any(
            name.partition(".")[2] == group and name.startswith((stem, "*"))
            for name in snapshot.unread
        )

    contents = json.dumps([{**obj, "metadata": None, "status": None} for obj in objects])
    # A redacted number is 0.
    return kind in {"ConfigMap", "Secret"} or bool(
        PLACEHOLDER.search(contents) or re.search(r"[ \[]0[],}]", contents)
    )
