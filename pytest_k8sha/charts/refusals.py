"""Says why a command of Helm failed: the refused field, the object in its way, or the hook."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.charts import autoscalers, pods, stale_crds
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core import commands
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.text import listed, one_line, shorten
from pytest_k8sha.systems.helm.releases.objects import CLAIM, hook_events
from pytest_k8sha.whatif.change import fields

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.writes import Write

_IMMUTABLE_IN_STATEFUL_SET = (
    "selector",
    "serviceName",
    "volumeClaimTemplates",
    "podManagementPolicy",
)
_KEEP_FIELD = (
    "If the field cannot be changed, keep its old value. If the break is intended, document how users replace the "
    "object without losing data, and record it with `k8sha accept`."
)
_NEW_JOB = (
    "The pod template of a Job cannot be changed. Make the Job a post-install and post-upgrade hook under a new name, "
    "or add the release's revision to its name."
)
_ADOPT = (
    "Leave the object where the old version has it. Or tell users to upgrade once with Helm's option "
    "--take-ownership, and record that with `k8sha accept`."
)
_UPGRADE_BACK = (
    "Keep the object in the templates. Or tell users of Helm 3 to upgrade to the old version instead of rolling back, "
    "and record that with `k8sha accept`."
)
_SERVE_API = (
    "Correct its apiVersion and kind. If another project defines them, pass that CRD with --apply. The chart's own CRD "
    "must exist first: an install creates it from crds/, and before an upgrade users must apply it."
)
_REPLACE_HOOK = "Add before-hook-creation to its annotation helm.sh/hook-delete-policy."
_HOOK_ORDER = (
    "Helm runs pre-install and pre-upgrade hooks before it writes the other objects. Give the hook its own copy of "
    "what it needs, as a hook for the same events with a lower helm.sh/hook-weight."
)


def survives_interruption(manifest: Object) -> bool:
    """Whether an upgrade hook is still there for the next upgrade, if Helm is killed after creating it."""
    if not hook_events(manifest) & {"pre-upgrade", "post-upgrade"}:
        return False

    policy = annotations_of(manifest).get("helm.sh/hook-delete-policy")
    return bool(policy) and "before-hook-creation" not in str(policy)  # which is the default


def findings(history: History) -> Iterator[Finding]:
    """Yields the cause of each step that failed."""
    for step in history.steps:
        if step.name is StepName.OLD_INSTALL:
            yield from _of_old_version(history, step)
        elif step.succeeded:
            yield from _premature_hooks(history, step)
        elif step.name is StepName.UPGRADE and history.rejects_old_values:
            yield history.skipped(None, history.why_not_upgraded)
        elif not _follows_from_another_fault(history, step):
            yield from _causes(history, step)


def _of_old_version(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """The old version is the positive control: a fault in it says nothing about the new one."""
    if step.runs:
        return

    if step.succeeded:
        cause = next(failure for failure in step.not_ready if not failure.depends_on_cluster)
        reason = f"{cause.key}: {history.mask(cause.text)}"
    else:
        finding = next(_causes(history, step))
        reason = f"{finding.subject}: {finding.seen}"

    text = (
        f"the upgrade was not tested. {reason}; remedy: give the old version its values with --from-values, or the "
        "objects that it needs with --apply"
    )
    yield history.inconclusive(None, text, "old-version-fails")


def _follows_from_another_fault(history: History, step: ReleaseStep) -> bool:
    if step.name is not StepName.ROLLBACK:
        return False
    return bool(history.why_not_upgraded) or has_only_replica_conflicts(step)


def has_only_replica_conflicts(step: ReleaseStep) -> bool:
    """Whether a step failed only for autoscaled replicas. In a rollback, that is a fault of the old version."""
    refused = step.operation.refusals
    return bool(refused) and all(autoscalers.is_conflict(write, step.before) for write in refused)


def _causes(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """Yields at least one finding for a step that failed."""
    operation = step.operation
    for write in operation.refusals:
        yield _of_write(history, step, write)

    for failure in operation.failed_hooks.values():
        remedy = _HOOK_ORDER if failure.code == "pod-refused" else failure.remedy
        context = f"the {step.name} stops at this hook"
        yield pods.of_failure(history, failure, context, f"hook-fails:{failure.code}", remedy)

    for key in step.foreign:
        text = f"the {step.name} is refused, because the object exists and is not a part of the release"
        if key in step.before.written:
            text += ". The old version created it from crds/ or as a hook"
            yield history.failed(key, text, "not-owned", _ADOPT)
        else:
            yield history.inconclusive(
                key, f"{text}; remedy: use a cluster without it", "not-owned"
            )

    for key, api_version in step.unserved.items():
        text = (
            f"the {step.name} fails, because the cluster does not serve {key.kind} as {api_version}"
        )
        yield history.failed(key, text, f"api-not-served:{api_version}", _SERVE_API)

    if operation.refusals or operation.failed_hooks or step.foreign or step.unserved:
        return

    kept = _kept_by_upgrade(history) if step.name is StepName.ROLLBACK else []
    for key in kept:
        text = "the rollback is refused: the new version lacks this object, and its resource policy has kept it"
        yield history.failed(key, text, "not-owned:kept", _UPGRADE_BACK)

    if not kept:
        # Warnings come first, and the error last.
        _, _, error = operation.output.rpartition("\nError: ")
        message = shorten(one_line(error.removeprefix("Error: ")), 600)
        code = f"helm-fails:{step.name.name.lower().replace('_', '-')}"
        yield history.failed(None, f"the {step.name} fails: {message}", code)


def _kept_by_upgrade(history: History) -> list[Key]:
    """Returns the objects that have left the release but still exist. Helm 3 cannot roll back to them."""
    upgrade = history.step(StepName.UPGRADE)
    if not upgrade or history.new.error or not history.helm_version.startswith("3."):
        return []

    templates = map(Key.of, history.new.templates(with_definitions=True))
    current = {(key.kind, key.name) for key in templates}

    kept = []
    for key, obj in upgrade.after.objects.items():
        annotations = annotations_of(obj)
        was_in_release = (
            key in upgrade.before.written and "meta.helm.sh/release-name" in annotations
        )
        is_kept = was_in_release and annotations.get("helm.sh/resource-policy") == "keep"
        if is_kept and (key.kind, key.name) not in current:
            kept.append(key)
    return kept


def _of_write(history: History, step: ReleaseStep, write: Write) -> Finding:
    key = write.key
    message = history.mask(str(write.answer.get("message", "")))
    refused = f"the {step.name} is refused"
    if write.is_blocked:
        return history.inconclusive(
            key, f"k8sha did not allow the {step.name}: {message}", "blocked"
        )

    # Admission answers with 403 for a pod whose ServiceAccount or PriorityClass the chart lacks.
    is_forbidden = write.status == 403 and key.kind != "Pod"
    if is_forbidden or write.status in {401, 429, 502, 503, 504}:
        hint = "the StorageClass" if key.kind == CLAIM else "the test cluster and its user"
        text = f"{refused}, which depends on {hint}: {message}"
        return history.inconclusive(key, text, "refused")
    if autoscalers.is_conflict(write, step.before):
        return autoscalers.conflict(history, step, write)

    if write.reason == "AlreadyExists" and hook_events(write.sent):
        text = f"{refused}, because this hook still exists from an earlier attempt"
        return history.failed(key, text, "hook-exists", _REPLACE_HOOK)

    causes = value_at(write.answer, "details.causes") or ()
    reasons = {
        cause["field"].lstrip("."): cause.get("message", "")
        for cause in causes
        if cause.get("field")
    }
    if key.kind == "StatefulSet" and "spec" in reasons:
        # The API server lists the fields that may change, and not the one that did.
        changed = [name for name in _IMMUTABLE_IN_STATEFUL_SET if _changes(history, key, name)]
        reasons = {f"spec.{name}": "field is immutable" for name in changed} or reasons

    remedy = _remedy(history, step, write)
    if not reasons:
        text = f"{refused}: {commands.truncate(message, 600)}"
        return history.failed(key, text, "refused", remedy)

    described = [
        _describe(history, key, field, reason) for field, reason in sorted(reasons.items())
    ]
    code = f"refused:{','.join(sorted(reasons))}"
    return history.failed(key, f"{refused}: {listed(described)}", code, remedy)


def _remedy(history: History, step: ReleaseStep, write: Write) -> str:
    """Returns the remedy for a refused object; empty for that of the check."""
    outdated_kinds = {key.name for key in history.definitions}
    is_upgrade = step.name in {StepName.UPGRADE, StepName.REFUSED_UPGRADE}
    if is_upgrade and write.kind.qualified in outdated_kinds:
        return stale_crds.REMEDY
    if write.status != 422 or write.key not in step.before.objects:
        return ""
    return _NEW_JOB if write.key.kind == "Job" else _KEEP_FIELD


def _describe(history: History, key: Key, field: str, reason: str) -> str:
    reason = history.mask(reason)
    if "{" in reason:  # it quotes an object, which may be a whole pod template
        reason = reason.rpartition(": ")[2]

    text = f"{field}: {reason}"
    changes = _changes(history, key, field.removeprefix("spec."))
    return f"{text} ({history.mask(listed(changes, 2))})" if changes else text


def _changes(history: History, key: Key, name: str) -> list[str]:
    """Returns how the two versions of the chart differ in one field of an object's spec."""
    old = history.old.find(key)
    new = history.new.find(key)
    if not old or not new:
        return []

    only_that_field = {
        **old,
        "spec": {**(old.get("spec") or {}), name: value_at(new, f"spec.{name}")},
    }
    return [line.removeprefix(f"spec.{name}.") for line in fields.changed(old, only_that_field)]


def _premature_hooks(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """Yields the hooks that only started because their pods are simulated."""
    for hook, reference in step.operation.missing:
        needed = pods.key_of(reference, hook.namespace)
        name = f"{reference.kind} {reference.name}"
        if reference.problem(step.after.objects.get(needed)):
            yield history.skipped(
                hook, f"the hook needs {name}, which the release does not provide"
            )
        else:
            text = f"the {step.name} would stop at this hook: it needs {name}, which Helm writes only after the hook"
            yield history.failed(hook, text, "hook-fails:missing-object", _HOOK_ORDER)
