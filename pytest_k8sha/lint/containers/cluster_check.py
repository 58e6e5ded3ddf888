"""Applies the linter's rules for pod templates to the workloads and CronJobs of a cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.simulated_nodes import is_simulated
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.containers import memory
from pytest_k8sha.lint.containers.pods import Pod, Scope
from pytest_k8sha.lint.containers.probe_ports import PROBE_PORT
from pytest_k8sha.lint.engine.finding import severity_of, source_of
from pytest_k8sha.lint.rule_runner import mistakes_of
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.models.workloads.results import require, uncertain

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory

RULE = "the pod template has none of the errors that k8sha lint reports for scripts and servers"


@check(
    "AVL-CFG-001",
    "No command, probe, memory setting or backup script has a mistake that its pod template shows",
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
        ),
        Cause(
            "memory-setting-above-limit",
            "broken",
            "{object} {is|are} configured to use more memory than the limit allows",
            code=memory.CODE,
            remedy="Raise the memory limit, or lower the setting that the finding names.",
        ),
    ],
    reads=["cronjobs.batch"],
    tags=["data-directory"],
)
def check_templates(inventory: Inventory, namespaces: list[str], judge: Judge) -> None:
    """The check includes the errors of LNT-074 and LNT-075 in the flags of Thanos workloads.

    It reports a probe of a wrong port (LNT-123) unless all pods are ready on real nodes, and a heap
    or cache that does not fit the memory limit (LNT-124). Settings in ConfigMaps are not read.
    """
    judge.add(templates(inventory, namespaces))


def templates(inventory: Inventory, namespaces: Collection[str]) -> Iterator[Finding]:
    """Yields the findings for each pod template of the cluster.

    ConfigMaps and roles are not read, so the rules that need them are silent.
    """
    objects: dict[tuple[str, str], list[Object]] = {("", "Service"): list(inventory.services)}
    with ApiError.suppress(403):  # only the templates that need a default limit are skipped
        objects["", "LimitRange"] = list(inventory.limits)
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

    def list_or_raise(group: str, kind: str) -> list[Object]:
        return inventory.limits if kind == "LimitRange" else objects.get((group, kind), [])

    strict_scope = Scope(list_or_raise)
    has_limit_ranges = ("", "LimitRange") in objects
    for pod in pods:
        for finding in _judge_template(inventory, pod):
            if finding.is_passed and not has_limit_ranges and _reads_forbidden(pod, strict_scope):
                reason = "its memory setting may exceed a default limit, and listing LimitRanges is forbidden"
                yield Finding.skipped(pod.owner, reason)
            else:
                yield finding


def _reads_forbidden(pod: Pod, scope: Scope) -> bool:
    """Whether the rules for a template need a kind for which ``scope`` raises a 403 error."""
    with ApiError.suppress(403):
        list(mistakes_of(Pod(pod.location, scope)))
        return False
    return True


def _judge_template(inventory: Inventory, pod: Pod) -> Iterator[Finding]:
    """Yields one finding for all errors that keep a template from working, and one for each other mistake."""
    errors = []
    others = []
    for mistake in mistakes_of(pod):
        if _is_disproved(inventory, pod, mistake):
            continue

        if mistake.rule == memory.MEMORY.id:
            others.append(_combined(pod, [mistake]))
        elif severity_of(mistake) == "error":
            errors.append(mistake)
        elif mistake.rule == PROBE_PORT.id:
            others.append(uncertain(_combined(pod, [mistake])))

    if errors or not others:
        yield _combined(pod, errors)
    yield from others


def _combined(pod: Pod, errors: list[Finding]) -> Finding:
    text = "; ".join(f"container {source_of(error).container}: {error.seen}" for error in errors)
    return Finding.that(
        not errors,
        pod.owner,
        text or "no rule found an error",
        rule=RULE,
        remedy="; ".join(dict.fromkeys(error.remedy for error in errors)),
        code=",".join(sorted({error.code for error in errors})),
    )


def _is_disproved(inventory: Inventory, pod: Pod, mistake: Finding) -> bool:
    """Whether the running pods show that a mistake in their template has no effect."""
    workload = inventory.indexes.by_name.get(str(ObjectRef.of(pod.owner)))
    if workload is None:
        return False

    if mistake.rule == PROBE_PORT.id:
        pods = inventory.pods_of(workload)
        # A pod on a simulated node is ready without any probe.
        return (
            bool(pods) and all(map(is_ready, pods)) and not any(map(is_simulated, inventory.nodes))
        )

    if mistake.rule == memory.MEMORY.id:  # a vertical autoscaler gives the pods another limit
        name = source_of(mistake).container
        containers = (*workload.containers, *inventory.running_containers(workload))
        limits = {value_at(c, "resources.limits.memory") for c in containers if c["name"] == name}
        return len(limits - {None}) > 1
    return False
