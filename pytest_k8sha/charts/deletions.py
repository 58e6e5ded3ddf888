"""Judges what an upgrade or a rollback deletes, although Helm reports success."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.charts import mounts, pods
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.experiments.faults.engines.blocking_budgets import SWITCHOVER_KINDS
from pytest_k8sha.models.workloads.pod_references import references
from pytest_k8sha.systems.helm.releases.objects import CLAIM, DEFINITION, State, pods_of

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.object_keys import Key

STEPS = (StepName.UPGRADE, StepName.REPEAT, StepName.ROLLBACK)

_LOSSES = {
    CLAIM: ("claim-deleted", "its data, unless the volume's reclaim policy is Retain"),
    DEFINITION: ("crd-deleted", "all custom resources of its kind"),
    "Namespace": ("namespace-deleted", "all objects in it"),
}
"""For each kind: the cause code, and what is deleted with such an object."""
_DATABASE_LOSS = ("database-deleted", "the database that its operator runs")
_KEEP_NEW = "Add the annotation helm.sh/resource-policy: keep to it in the new version."
_KEEP_NAMES = (
    "Keep the names of the claim, the StatefulSet and its volumeClaimTemplates. If the data is no longer needed, "
    "record that with `k8sha accept`."
)
_KEEP_OLD = (
    "Keep it in the templates, under its old name. To remove it or move it to crds/, first release a version in which "
    "it has the annotation helm.sh/resource-policy: keep, and have users upgrade through that version. Helm 3 "
    "cannot roll back to it."
)
_READ_OLD_VALUES = (
    "Users keep their values when they upgrade. Read the old value too, or stop the upgrade with Helm's function "
    "fail if it is set."
)
_ORPHAN = (
    "Keep the refused field as it was. Or tell users to delete the StatefulSet with kubectl's option --cascade=orphan, "
    "which keeps its claims, and record that with `k8sha accept`."
)
_KEEP_SPEC = "Keep the claim's spec as it was, and let users choose the new one with a value."


def deleted(step: ReleaseStep) -> list[Key]:
    """Returns the objects that are gone or terminating after a step, or were replaced by new ones."""
    keys = []
    for key, old in step.before.objects.items():
        new = step.after.objects.get(key)
        is_same = (
            new and new["metadata"]["uid"] == old["metadata"]["uid"] and not is_being_deleted(new)
        )
        if not is_same and not is_being_deleted(old):
            keys.append(key)
    return keys


def findings(history: History) -> Iterator[Finding]:
    upgrade = history.step(StepName.UPGRADE)
    if upgrade and not upgrade.succeeded and not history.rejects_old_values:
        yield from _of_failed_upgrade(history, upgrade)
    elif upgrade and upgrade.replaced:
        yield history.skipped(None, "no rollback was tested, because an object had to be replaced")

    kinds_lost_earlier: set[str] = set()
    for step in history.completed(*STEPS):
        is_rollback = step.name is StepName.ROLLBACK

        for key in _with_data(step):
            # If the upgrade has renamed an object, the rollback deletes the new one for the same cause.
            if is_rollback and key.kind in kinds_lost_earlier:
                continue
            if not is_rollback:
                kinds_lost_earlier.add(key.kind)

            code, loss = _LOSSES.get(key.kind, _DATABASE_LOSS)
            text = f"the {step.name} deletes it with {loss}"
            if step.replaced:
                text = f"once users replace {history.names(step.replaced)}, {text}"
            yield history.failed(key, text, code, _remedy(history, step, key))

        users = grouped((needed, workload) for workload, needed in pods.deleted_while_used(step))
        for key, workloads in users.items():
            names = history.names(dict.fromkeys(workloads))
            text = f"the {step.name} deletes it, although the pods of {names} still need it"
            own_remedy = _KEEP_NEW if is_rollback else ""
            yield history.failed(key, text, "used-object-deleted", own_remedy)

        if step.name is StepName.UPGRADE:
            abandoned = {} if step.not_ready else dict(_abandoned_claims(history, step))
            yield from abandoned.values()
            yield from mounts.findings(history, step, {*abandoned, *deleted(step)})
            yield from _other_custom_resources(history, step)


def _other_custom_resources(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """Names the deleted custom resources that are not known to hold data."""
    for key in deleted(step):
        is_custom = "." in key.group and key.group not in BUILT_IN_GROUPS
        if is_custom and key in step.before.of_release(key.kind) and key not in _with_data(step):
            text = "the upgrade deletes it, and whether its operator then deletes data is unknown"
            yield history.skipped(key, text)


def _is_database(step: ReleaseStep, key: Key) -> bool:
    """Whether an object of the release is the custom resource of a known database operator."""
    return (key.group, key.kind) in set(SWITCHOVER_KINDS) and key in step.before.of_release(
        key.kind
    )


def _of_failed_upgrade(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """Yields what an exception for the failure must not hide."""
    for write in step.operation.refusals:
        causes = value_at(write.answer, "details.causes") or ()
        is_in_spec = any(cause.get("field", "").startswith("spec") for cause in causes)
        if write.status == 422 and is_in_spec and write.key in step.before.all(CLAIM):
            code, loss = _LOSSES[CLAIM]
            text = f"its change is refused, and users who replace it lose {loss}"
            yield history.failed(write.key, text, code, _KEEP_SPEC)

    text = "the upgrade fails, so what it deletes is unknown; remedy: resolve the finding of AVL-REL-001"
    yield history.inconclusive(None, text, "upgrade-fails")


def _remedy(history: History, step: ReleaseStep, key: Key) -> str:
    """Returns the remedy for a deleted object that holds data."""
    if step.name is StepName.ROLLBACK:
        return _KEEP_NEW

    owner = owner_of(step.before.objects[key])
    replaced = {(other.kind, other.name) for other in step.replaced}
    if (owner.get("kind"), owner.get("name")) in replaced:
        return _ORPHAN
    return _READ_OLD_VALUES if history.case.keeps_old_values else _KEEP_OLD


def _with_data(step: ReleaseStep) -> list[Key]:
    """Returns the deleted objects that hold data. The claim of an ephemeral volume is meant to end with its pod."""
    keys = [key for key in deleted(step) if key.kind in _LOSSES or _is_database(step, key)]
    return [key for key in keys if owner_of(step.before.objects[key]).get("kind") != "Pod"]


def _abandoned_claims(history: History, step: ReleaseStep) -> Iterator[tuple[Key, Finding]]:
    """Yields the claims that still exist, while the pods have moved to new, empty volumes."""
    mounted = _mounted_claims(step.after)
    empty = sorted(mounted - step.before.objects.keys())
    remedy = _READ_OLD_VALUES if history.case.keeps_old_values else _KEEP_NAMES

    for key in sorted(_mounted_claims(step.before) - mounted - set(deleted(step))):
        if empty:
            text = f"after the upgrade no pod mounts it, and pods start with the empty {history.names(empty)}"
            yield key, history.failed(key, text, "claim-abandoned", remedy)
        elif _has_pods_without_claims(step, key):
            text = "after the upgrade no pod mounts it, and its workload runs without any claim"
            yield key, history.failed(key, text, "claim-abandoned", remedy)


def _has_pods_without_claims(step: ReleaseStep, claim: Key) -> bool:
    """Whether a workload that mounted a claim still runs and mounts none, as when an emptyDir takes its place."""
    before = _claims_by_workload(step.before)
    after = _claims_by_workload(step.after)
    return any(claim in before.get(key, ()) and not claims for key, claims in after.items())


def _mounted_claims(state: State) -> set[Key]:
    return {claim for claims in _claims_by_workload(state).values() for claim in claims}


def _claims_by_workload(state: State) -> dict[Key, set[Key]]:
    """Returns the claims that the pods of each workload mount. It omits a workload without pods."""
    claims: dict[Key, set[Key]] = {}
    for key, workload in state.workloads().items():
        for pod in pods_of(workload, state.all("Pod").values()):
            if not is_being_deleted(pod):
                needed = [
                    pods.key_of(reference, key.namespace) for reference in references(pod["spec"])
                ]
                claims.setdefault(key, set()).update(item for item in needed if item.kind == CLAIM)
    return claims
