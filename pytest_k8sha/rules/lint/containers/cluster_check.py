"""Applies the linter's rules for pod templates to the workloads and CronJobs of a cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.lint.containers.pods import Scope
from pytest_k8sha.rules.lint.engine.finding import severity_of, source_of
from pytest_k8sha.rules.lint.rule_runner import mistakes_of
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.rules.workloads.inventory import is_judged
from pytest_k8sha.rules.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.workloads.model import Inventory, Object

RULE = "the pod template has none of the errors that k8sha lint reports for scripts and servers"


@check(
    "AVL-CFG-001",
    "No command, probe or backup script has a mistake that its pod template shows",
    severity="high",
    impact="observe",
    why="A pipe that hides a failed dump, a program that the image lacks, or a data directory outside the claim shows"
    " only when the backup or the data is needed.",
    remedy="Correct the pod template as the finding describes.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "pod-template-mistake",
            "broken",
            "{object} {has|have} a script, probe or setting that cannot work",
        )
    ],
    reads=["cronjobs.batch"],
)
def check_templates(inventory: Inventory, namespaces: list[str], judge: Judge) -> None:
    """The check includes the errors of LNT-074 and LNT-075 in the flags of Thanos workloads."""
    judge.add(templates(inventory, namespaces))


def templates(inventory: Inventory, namespaces: Collection[str]) -> Iterator[Finding]:
    """Yields one finding for each pod template of the cluster.

    Reports only errors. ConfigMaps and roles are not read, so the rules that need them are silent.
    """
    objects: dict[tuple[str, str], list[Object]] = {("", "Service"): list(inventory.services)}
    for workload in inventory.workloads:
        if workload.builtin and not workload.derived:
            objects.setdefault(("apps", workload.kind), []).append(workload.obj)

    try:
        cron_jobs = inventory.objects("batch", "CronJob")
        objects["batch", "CronJob"] = [
            job for job in cron_jobs if is_judged(job["metadata"]["namespace"], namespaces)
        ]
    except ApiError as error:
        if error.status != 403:
            raise
        reason = "the user may not list them; k8sha rbac prints a role that may"
        yield Finding.inconclusive(ObjectRef.for_name("CronJobs"), reason)

    pods = Scope(lambda group, kind: objects.get((group, kind), [])).pods
    require(pods, "Deployment, StatefulSet, DaemonSet or CronJob")
    for pod in pods:
        errors = [mistake for mistake in mistakes_of(pod) if severity_of(mistake) == "error"]
        text = "; ".join(
            f"container {source_of(error).container}: {error.seen}" for error in errors
        )
        remedy = "; ".join(dict.fromkeys(error.remedy for error in errors))
        code = ",".join(sorted({error.code for error in errors}))
        yield Finding.that(
            not errors,
            pod.owner,
            text or "no rule found an error",
            rule=RULE,
            remedy=remedy,
            code=code,
        )
