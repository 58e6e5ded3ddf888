"""Finds the admission policies that a copy cannot evaluate, and makes them warn instead of deny."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import annotations_of, group_of, name_of, value_at
from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, annotated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object

POLICIES = "validatingadmissionpolicies.admissionregistration.k8s.io"
BINDINGS = "validatingadmissionpolicybindings.admissionregistration.k8s.io"
NOT_ENFORCED = "k8sha.dev/not-enforced"
"""An annotation of a policy, with the reason."""
_REDACTED_FIELD = re.compile(
    r"[.?'\"](args|command|httpHeaders|volumeAttributes|parameters|data|binaryData)\b"
)


def unenforced(snapshot: ClusterSnapshot) -> dict[str, str]:
    """The policies that deny in the source and only warn in a copy, each with the reason."""
    return {
        name_of(p): reason
        for p in snapshot[POLICIES]
        if (reason := annotations_of(p).get(NOT_ENFORCED))
    }


def relax(snapshot: ClusterSnapshot) -> None:
    """Replaces those policies and their bindings in the snapshot."""
    denying = {b["spec"].get("policyName") for b in snapshot[BINDINGS] if _denies(b)}
    if not denying:
        return

    annotations = {
        key
        for objects in snapshot.objects.values()
        for obj in objects
        for key, value in annotations_of(obj).items()
        if PLACEHOLDER.fullmatch(value)
    }
    for index, policy in enumerate(snapshot[POLICIES]):
        if name_of(policy) in denying and (reason := _reason(policy, snapshot, annotations)):
            relaxed = {**policy, "spec": {**policy["spec"], "failurePolicy": "Ignore"}}
            snapshot[POLICIES][index] = annotated(relaxed, {NOT_ENFORCED: reason})

    names = unenforced(snapshot)
    for index, binding in enumerate(snapshot[BINDINGS]):
        if _denies(binding) and binding["spec"].get("policyName") in names:
            snapshot[BINDINGS][index] = {
                **binding,
                "spec": {**binding["spec"], "validationActions": ["Warn"]},
            }


def _denies(binding: Object) -> bool:
    return "Deny" in (value_at(binding, "spec.validationActions") or ())


def _reason(policy: Object, snapshot: ClusterSnapshot, redacted_annotations: set[str]) -> str:
    spec = policy["spec"]
    parameters = spec.get("paramKind")
    if parameters and _lacks_values(snapshot, group_of(parameters), parameters["kind"]):
        return f"the values of its parameters ({parameters['kind']}) were not copied"

    entries = (
        entry
        for key in ("validations", "variables", "matchConditions")
        for entry in spec.get(key) or ()
    )
    code = " ".join(entry["expression"] for entry in entries)
    if re.search(r"[.?'\"]env\b", code) and re.search(r"[.?'\"]value\b", code):
        return "it reads environment values, which were not copied"

    field = _REDACTED_FIELD.search(code)
    if field:
        return f"it reads {field[1]}, whose values were not copied"
    if "annotations" in code and (
        keys := redacted_annotations & {*re.findall(r"[\w./-]+", code), *re.findall(r"\w+", code)}
    ):
        return f"it reads the annotation {min(keys)}, whose value was not copied"

    if "authorizer" in code and any(
        resource.endswith(".rbac.authorization.k8s.io") for resource in snapshot.unread
    ):
        return "it checks permissions, which could not be read"

    rules = value_at(spec, "matchConstraints.resourceRules") or ()
    groups = {group for rule in rules for group in rule.get("apiGroups") or ()}
    if ".spec" in code and groups and groups.isdisjoint({"*", *BUILT_IN_GROUPS}):
        return "it reads custom resources, whose values were not copied"
    return ""


def _lacks_values(snapshot: ClusterSnapshot, group: str, kind: str) -> bool:
    objects = snapshot.of_kind(group, kind)
    if not objects:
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
