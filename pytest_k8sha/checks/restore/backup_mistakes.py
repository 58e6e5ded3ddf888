"""Applies the linter's rules for backup hooks and dumps to a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore import controls
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.lint.containers import backups
from pytest_k8sha.lint.engine.finding import severity_of
from pytest_k8sha.lint.live.objects import LiveObjects, as_finding, cause_code

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge

_CAUSES = [
    Cause("backup-hides-failure", "loss", "{object} {reports|report} success if the dump fails"),
    Cause(
        "backup-hook-cannot-run",
        "loss",
        "{object} {has|have} a hook for a container that the pod template lacks",
        code="unknown-container",
    ),
    Cause(
        "dump-from-any-member",
        "loss",
        "{object} may dump a replica that is behind",
        code="dump-from-any-member",
    ),
]
_CODES = ("no-pipefail", "failure-ignored", "unknown-container", "dump-from-any-member")
_WORKLOADS = ("DaemonSet", "Deployment", "StatefulSet")


@check(
    "RST-CFG-001",
    "No backup hook or dump can fail or fall behind unnoticed",
    severity="high",
    impact="observe",
    why="A backup whose hook hides a failed dump is reported as complete, and holds an empty file.",
    remedy="Correct the field that the finding names.",
    controls=controls.BACKUP,
    causes=_CAUSES,
    reads=["cronjobs.batch", "jobs.batch"],
)
def check_backups(cluster: Cluster, judge: Judge) -> None:
    """The check applies LNT-005 and LNT-011 to the hooks of Velero's Schedules, and to CronJobs. The
    linter's errors are problems, and its warnings are suggestions. AVL-CFG-001 reports the errors in
    CronJobs. Scripts in ConfigMaps, and objects that a controller owns, are left out.
    """
    # A backup often runs in a system namespace.
    live = LiveObjects(cluster, judge)
    mistakes = list(live.object_mistakes("LNT-005"))
    # So far, workloads have been listed only for a Schedule with hooks or a selector.
    live.need_as_context(_WORKLOADS)

    mistakes += live.container_warnings(backups.backup_jobs, ["CronJob"])
    if _has_dump_job(live):
        live.need_as_context([*_WORKLOADS, "Service"])

    live.report(
        as_finding(mistake, suggestion=severity_of(mistake) != "error")
        for mistake in mistakes
        if cause_code(mistake) in _CODES
    )


def _has_dump_job(live: LiveObjects) -> bool:
    pods = [pod for pod in live.scope.pods if pod.owner["kind"] == "CronJob"]
    containers = [container for pod in pods for container in pod.containers if container.argv]
    return any(any(backups.dumps_of(container.scripts[0])) for container in containers)
