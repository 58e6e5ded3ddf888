"""Asks whether the restored admission policies accept new pods. The first pods are older than these policies."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, ImpactRefused, RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.verdicts import denial
from pytest_k8sha.models.restarts.admission import reads_user

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

_METADATA = frozenset(
    {"name", "generateName", "namespace", "labels", "annotations", "ownerReferences"}
)
_ADDED_LATER = frozenset(
    {"nodeName", "priority", "preemptionPolicy", "overhead", "ephemeralContainers"}
)


def pod_policies(objects: Mapping[Key, Object]) -> dict[str, Object]:
    """Returns the ValidatingAdmissionPolicies that may apply to pods, by name."""
    policies = {}
    for key, obj in objects.items():
        if key.kind != denial.POLICY:
            continue

        rules = value_at(obj, "spec.matchConstraints.resourceRules") or ()
        if any({"pods", "*", "*/*"}.intersection(rule.get("resources") or ()) for rule in rules):
            policies[key.name] = obj
    return policies


def judge_replacement(
    key: Key, pod: Object, policies: Mapping[str, Object], dry_run: Callable[[Object], object]
) -> Finding | None:
    """Submits a workload's pod again. Returns None if the policies admit it."""
    # The dry run is not sent by the pod's controller.
    by_user = sorted(name for name, policy in policies.items() if reads_user(policy))
    try:
        dry_run(_as_new(pod))
    except (RequestError, ImpactRefused) as error:
        denied = denial.attribute(error)
        if denied and denied.by == denial.POLICY and denied.name in policies.keys() - by_user:
            # The policy's message is left out, because it can quote secret values.
            seen = f"its pods cannot be replaced: the restored {denied} denies a new pod"
            remedy = f"make the pod template comply with {denied}"
            return Finding.failed(key, seen, code="pod-not-created", remedy=remedy)

        # The existing pod holds the name and its share of the quota. Both are checked after the policies.
        name_is_taken = isinstance(error, ApiError) and error.reason == "AlreadyExists"
        quota_is_used = denied is not None and denied.by == denial.QUOTA
        if not (name_is_taken or quota_is_used):
            cause = f"was denied by {denied}" if denied else "ended with an error"
            return Finding.skipped(key, f"a new pod may not be admitted: k8sha's dry run {cause}")

    if by_user:
        reason = f"{denial.POLICY} {by_user[0]} depends on who creates it"
        return Finding.skipped(key, f"a new pod may not be admitted: {reason}")
    return None


def _as_new(pod: Object) -> Object:
    metadata = {name: value for name, value in pod["metadata"].items() if name in _METADATA}
    spec = {name: value for name, value in pod["spec"].items() if name not in _ADDED_LATER}
    return {"metadata": metadata, "spec": spec}
