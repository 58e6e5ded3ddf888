"""Checks Velero's hooks: the commands that it runs in pods before and after a backup, and after a restore.

A pod declares hooks in annotations, or a backup declares them for the pods that it selects (Velero, "Backup Hooks" and
"Restore Hooks"). Velero reports how many hooks it attempted and how many failed. It omits the counts if it attempted
none.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.core import commands
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.extension import (
    Cause,
    NotEvaluated,
    ObjectRef,
    annotations_of,
    check,
    labels_of,
    selects,
)
from pytest_k8sha.systems.velero.template import includes

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge
    from pytest_k8sha.systems.velero.archive import Stored

COMMAND = "hook.backup.velero.io/command"
"""The annotation for a command, after ``pre.`` or ``post.``; alone it means *pre*."""
AFTER = "post.hook.restore.velero.io/command"
"""The annotation for a command in a restored pod."""
# The entries of includedResources and excludedResources that cover pods.
PODS = frozenset({"*", "pods", "pod", "po"})


@check(
    "RST-VEL-005",
    "Every hook of a Velero backup ran, and none failed",
    severity="high",
    impact="observe",
    why="A hook makes a database flush its state; without it the backup holds files in the middle of a change.",
    remedy="Correct the hook's command, and check that its selector matches a running pod.",
    controls=BACKUP,
    causes=[
        Cause(
            "velero-hooks-fail",
            "loss",
            "Hooks of the Velero backup of {object} failed or did not run",
            object="cluster",
        )
    ],
)
def check_backup_hooks(velero_backup: Stored, judge: Judge) -> None:
    """The check counts the hooks that the backup and the annotations of its pods declare, and
    compares them with the backup's `hookStatus`. It also fails for a hook of the backup that
    selects no pod.

    It is inconclusive without a `hookStatus`, or if two hooks have the same name. It is not
    evaluated if no hook is declared.
    """
    judge = about(judge, velero_backup)
    pods = [
        (str(key), pod)
        for key, pod in sorted(velero_backup.objects.items())
        if key.qualified == "Pod"
    ]
    rules = (velero_backup.spec.get("hooks") or {}).get("resources") or []
    hook_status = velero_backup.status.get("hookStatus")
    attempted, failed = _counts(hook_status)

    due = {}
    for pod_name, pod in pods:
        count = _due(pod, rules)
        if count:
            due[pod_name] = count

    # A pod whose first hook failed may be missing from the archive, along with its hook annotations.
    if not (due or rules or attempted):
        raise NotEvaluated(
            f"neither the backup {velero_backup.name} nor a pod in it declares a hook"
        )
    if hook_status is None:
        reason = "it has no hookStatus: its Velero is too old, or it failed before the hooks ran"
        judge.inconclusive(f"{velero_backup.ref.name}: hooks", reason)
        return

    if due or attempted:
        _judge_counts(judge, velero_backup, due, attempted, failed)

    names = Counter(rule.get("name") for rule in rules)
    for rule in rules:
        hook = ObjectRef.for_name(f"{velero_backup.ref.name}: hook {rule.get('name')}")
        if names[rule.get("name")] > 1:
            reason = "another one has its name, and Velero reports only one of them"
            judge.inconclusive(hook, reason)
        elif any(_selects_pod(rule, pod) for _, pod in pods):
            judge.passed(hook, "it selects pods")
        elif failed:
            reason = "it selects no pod in the backup, but a pod whose hook failed may be missing from it"
            judge.inconclusive(hook, reason)
        else:
            remedy = "correct its selector"
            judge.failed(hook, seen="it selects no pod", remedy=remedy, code="hook-selects-no-pod")


def _judge_counts(
    judge: Judge, stored: Stored, due: Mapping[str, int], attempted: int, failed: int
) -> None:
    """Judges Velero's counts of hooks. ``due`` has the number of hooks that it must attempt, by pod."""
    name = stored.ref.name
    expected = sum(due.values())
    pod_names = ", ".join(list(due)[:3]) or "pods that are not in the backup"
    judge.that(
        attempted >= expected,
        f"{name}: hooks that ran",
        seen=f"{attempted} of {max(attempted, expected)}, declared for {pod_names}",
        remedy="check the backup's log for why it was not attempted",
        name=name,
        code="hooks-not-run",
    )

    logs = commands.command("velero backup logs {}", stored.name)
    judge.that(
        not failed,
        f"{name}: hooks that failed",
        seen=f"{failed} of {attempted}",
        remedy=f"correct the hook's command; `{logs}` shows its output",
        name=name,
        code="hooks-failed",
    )


def judge_restore_hooks(
    judge: Judge,
    cluster: ConnectedCluster,
    pods: Iterable[Mapping[str, Any]],
    status: Mapping[str, Any],
    doubt: str = "",
) -> None:
    """Checks in the status of the restore that no hook declared by the restored ``pods`` failed. ``doubt`` says why a
    failure may be due to the test itself."""
    attempted, failed = _counts(status.get("hookStatus"))
    # Velero does not restore terminated pods.
    due = [
        p["metadata"]["name"] for p in pods if AFTER in annotations_of(p) and not is_terminated(p)
    ]
    if not (due or attempted):
        return

    subject = "hooks of the restore"
    restore = ObjectRef.for_name("Restore")
    if "nodes:real" not in cluster.capabilities.known:
        judge.skipped(subject, "the nodes are simulated, and run no command")
    elif attempted < len(due) and not failed:
        reason = (
            f"{len(due)} pods declare a command, such as {due[0]}, and Velero attempted {attempted}"
        )
        judge.inconclusive(ObjectRef.for_name(subject), reason)
    elif failed and doubt:
        judge.inconclusive(ObjectRef.for_name(subject), f"{failed} of {attempted} failed; {doubt}")
    else:
        tally = f"{failed} of {attempted} failed"
        remedy = "correct the command"
        judge.that(
            not failed,
            subject,
            seen=tally,
            remedy=remedy,
            name="Restore",
            code="hooks-failed",
            about=restore,
        )


def _counts(hook_status: Mapping[str, Any] | None) -> tuple[int, int]:
    """Returns how many hooks Velero attempted, and how many of them failed."""
    counts = hook_status or {}
    return int(counts.get("hooksAttempted") or 0), int(counts.get("hooksFailed") or 0)


def _due(pod: Mapping[str, Any], rules: list[dict[str, Any]]) -> int:
    """Returns how many hooks Velero must attempt in a pod. The pod's own annotations override the backup's hooks.
    Velero counts hooks with the same name, container and position as one."""
    marks = annotations_of(pod)
    declared = {
        "pre": marks.get(f"pre.{COMMAND}") or marks.get(COMMAND),
        "post": marks.get(f"post.{COMMAND}"),
    }
    matching_rules = [rule for rule in rules if _selects_pod(rule, pod)]
    due: set[tuple[Any, ...]] = set()
    for phase, command in declared.items():
        if command:
            due.add((phase,))
            continue
        for rule in matching_rules:
            for index, hook in enumerate(rule.get(phase) or []):
                due.add((phase, rule.get("name"), (hook.get("exec") or {}).get("container"), index))
    return len(due)


def _selects_pod(rule: Mapping[str, Any], pod: Mapping[str, Any]) -> bool:
    """Whether a hook of the backup selects a pod."""
    if not includes(rule, pod["metadata"].get("namespace", "")):
        return False

    included = rule.get("includedResources")
    if included and PODS.isdisjoint(included):
        return False
    if PODS.intersection(rule.get("excludedResources") or []):
        return False

    selector = rule.get("labelSelector")
    return selector is None or selects(selector, labels_of(pod))
