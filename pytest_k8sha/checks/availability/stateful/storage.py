"""Checks storage systems that report their state in custom resources: enough members and copies, and all healthy.

A `StorageHealthRule` is a resource kind with a rule for its objects. A project adds its own with the hook
``pytest_k8sha_storage_systems``. Read-only.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.models.workloads.model import subject
from pytest_k8sha.models.workloads.resource_checks import Problem, combine, fix_for

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.storage_health import StorageHealthRule


COPIES = 3
"""With three copies, one can be lost while another is being rebuilt."""

REDUNDANCY_CONTROLS = (
    "SOC2:A1.2",
    "ISO-27001:A.8.14",
    "NIST-800-53r5:CP-2",
    "NIST-800-53r5:SI-13",
    "DORA:7",
)
BACKUP_CONTROLS = ("SOC2:A1.2", "ISO-27001:A.8.13", "NIST-800-53r5:CP-9", "DORA:12")


def judge_all(
    judge: Judge, cluster: ConnectedCluster, systems: Sequence[StorageHealthRule]
) -> None:
    """Checks every object of the kinds that the cluster serves. Raises `NotEvaluated` when there is none."""
    served = {(kind.api_version, kind.kind) for kind in cluster.client.discovery.kinds}
    installed = [system for system in systems if (system.api_version, system.kind) in served]
    if not installed:
        kinds = " and no ".join(system.kind for system in systems)
        raise NotEvaluated(f"the cluster serves no {kinds}")

    findings = []
    for system in installed:
        for resource in cluster.resource(system.api_version, system.kind).list():
            findings.append(_finding_for(cluster, system, resource))

    if not findings:
        kinds = " and no ".join(system.kind for system in installed)
        raise NotEvaluated(f"there is no {kinds}")

    judge.add(findings)


def _finding_for(cluster: ConnectedCluster, system: StorageHealthRule, resource: Object) -> Finding:
    """Applies the rule of a storage system to one object. All its problems share one finding."""
    skip_reason = system.skip_reason(resource)
    if skip_reason:
        return Finding.skipped(resource, skip_reason)

    problems = combine(system.problems(resource), system.remedy)
    if problems:
        [problem] = problems
        build_fix = partial(system.fix, cluster) if system.fix else None
        fix = fix_for(resource, problem, build_fix)
    else:
        problem = Problem("no problems found", remedy=system.remedy)
        fix = None

    return Finding.that(
        not problems,
        resource,
        str(problem),
        rule=system.rule,
        remedy=problem.remedy,
        code=problem.code,
        fix=fix,
    )


def report_problems(
    judge: Judge, resource: Object, problems: Iterable[Problem], summary: str
) -> None:
    """Records one finding with all problems of an object. ``summary`` describes an object that has none."""
    combined = combine(problems, judge.remedy)
    if not combined:
        judge.passed(subject(resource), summary, about=resource)
    for problem in combined:
        judge.failed(
            subject(resource),
            seen=str(problem),
            remedy=problem.remedy,
            code=problem.code,
            about=resource,
        )


@check(
    "AVL-STO-004",
    "Every storage system that a plugin checks meets the plugin's rule",
    severity="critical",
    impact="observe",
    why="A storage system holds the data of all workloads, so it needs enough members and copies.",
    remedy="Follow the remedy that the plugin gives in the finding.",
    controls=REDUNDANCY_CONTROLS,
    causes=[
        Cause(
            "storage-not-redundant", "loss", "{object} {is|are} unhealthy or not redundant enough"
        )
    ],
)
def check_plugin_storage(
    cluster: ConnectedCluster, storage_systems: list[StorageHealthRule], judge: Judge
) -> None:
    if not storage_systems:
        remedy = "the hook pytest_k8sha_storage_systems"
        raise NotEvaluated("no plugin adds a storage system", remedy=remedy)
    judge_all(judge, cluster, storage_systems)
