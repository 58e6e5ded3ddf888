"""Checks that a scheduled backup covers each claim. It needs no restore plan, and only reads."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.disaster_recovery.backup.coverage import claims as cluster_claims
from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim, Content
from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects
from pytest_k8sha.disaster_recovery.backup.coverage.recovery_points import TABLE, recovery_points
from pytest_k8sha.disaster_recovery.backup.coverage.survey import survey
from pytest_k8sha.disaster_recovery.backup.coverage.tools import Coverage, State
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.permissions import WORKLOADS
from pytest_k8sha.suites.restore.controls import BACKUP

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.judge import Judge

_CODES = {
    State.NO_DATA: "no-volume-data",
    State.INACTIVE: "schedule-inactive",
    State.MISNAMED: "namespace-misnamed",
    State.EXCLUDED: "excluded",
    State.NOT_SELECTED: "not-selected",
}
_SCHEDULE_BACKUPS = (
    "schedule backups with a tool such as Velero, with the database's operator, or with a CronJob that dumps it. If "
    "the volumes are backed up outside the cluster, accept this with that reason"
)


@check(
    "RST-COV-001",
    "A scheduled backup covers the data of every claim",
    severity="high",
    impact="observe",
    why="Replicas do not bring back deleted or corrupted data. A backup reports success for what it selects, and says "
    "nothing about the rest.",
    remedy="Include the namespace in a backup schedule that copies its volumes, or dump the database with a CronJob.",
    controls=BACKUP,
    causes=[
        Cause("no-backup", "loss", "{object} {has|have} no backup"),
        Cause(
            "no-recent-backup",
            "loss",
            "{object} {has|have} no recent backup",
            code="backup-overdue",
            remedy="Find out why the scheduled backups fail or no longer start, and create a backup.",
        ),
        Cause(
            "backup-of-missing-namespace",
            "loss",
            "{object} {has|have} no backup: the schedule names a namespace that does not exist",
            code="namespace-misnamed",
            remedy="Correct the name of the namespace in the schedule.",
        ),
        Cause(
            "backup-without-data",
            "loss",
            "The backups of {object} hold no data: the volumes are neither snapshotted nor copied",
            code="no-volume-data",
            remedy="Enable volume snapshots or file system backup for the schedule.",
        ),
        Cause(
            "claims-without-backup",
            "loss",
            "{object} {has|have} claims without a backup",
            code="other-claims",
        ),
        Cause(
            "no-backup-tool",
            "loss",
            "{object} {has|have} data in claims, and no backup tool was found; backups made outside the cluster are "
            "not visible",
            code="no-backup-tool",
            object="cluster",
        ),
    ],
    reads=[*WORKLOADS, "cronjobs.batch", "jobs.batch", "replicationsources.volsync.backube"],
    on_copy="configuration",
    needs_cluster="all claims, volumes and backup schedules",
)
def check_coverage(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """A claim passes if Velero, Longhorn, CloudNativePG, regular CSI snapshots or a backup CronJob
    [cover it](backups.md#what-has-no-backup). The check does not show that a backup restores.
    There is one finding for each workload, and one for the other claims of each namespace. Without
    any backup tool, there is one for the cluster.

    A schedule counts only with a recent success. The claim fails if there is none within the longest
    interval of the schedule plus half of that interval (at least 1 h, at most 12 h). It is skipped
    until the first backup is due, and if a rare schedule last succeeded more than 35 days ago.

    A claim is skipped if a tool or operator that k8sha does not read may back it up. It is
    inconclusive if the objects of a known tool cannot be listed.

    Some findings are suggestions: those for caches, message brokers, search indexes, monitoring
    systems and unused claims, and those for claims that are explicitly excluded, unless they belong
    to a database.
    """
    objects = ClusterObjects(cluster)
    claims = cluster_claims.read(objects, namespaces)
    if not claims:
        raise NotEvaluated("there is no PersistentVolumeClaim")

    answers = survey(objects, claims)
    judge.table(TABLE, [vars(point) for point in recovery_points(objects, claims, answers)])

    findings = list(_findings(cluster.name, claims, answers))
    if not findings:
        raise NotEvaluated("no workload has a bound PersistentVolumeClaim")
    judge.add(findings)


def _findings(
    cluster: str, claims: Sequence[Claim], answers: Mapping[Claim, Coverage]
) -> Iterator[Finding]:
    known = list(answers.values())
    without_tool = [c for c in claims if c not in answers and c.workload and c.is_bound]

    # Where some claims have backups, the others were probably forgotten. Otherwise the cause is one missing tool.
    if any(map(_is_scheduled, known)):
        reason = "no backup tool or backup CronJob covers it"
        known += [Coverage(c, State.NOT_SELECTED, reason, _SCHEDULE_BACKUPS) for c in without_tool]
    elif without_tool:
        yield _no_tool(cluster, without_tool)

    by_subject = grouped((_subject(answer.claim), answer) for answer in known)
    for subject in sorted(by_subject, key=str):
        yield _finding(subject, by_subject[subject])


def _is_scheduled(answer: Coverage) -> bool:
    """Whether something is set up to back up the claim, whatever its last result."""
    is_unconfirmed = answer.state is State.UNKNOWN and answer.schedule is not None
    return answer.state is State.COVERED or answer.is_overdue or is_unconfirmed


def _subject(claim: Claim) -> ObjectRef:
    return claim.workload.ref if claim.workload else ObjectRef.for_namespace(claim.namespace)


def _no_tool(cluster: str, claims: Sequence[Claim]) -> Finding:
    """Returns the one finding for all claims of a cluster without a backup tool. It names databases first."""
    by_importance = sorted(claims, key=lambda claim: claim.content.value)
    workloads = list(dict.fromkeys(str(claim.workload) for claim in by_importance))
    count = "1 claim holds" if len(claims) == 1 else f"{len(claims)} claims hold"
    seen = (
        f"no backup tool was found, and {count} the data of {listed(workloads)}; "
        "backups made outside the cluster are not visible"
    )
    return Finding.failed(
        ObjectRef.for_name(cluster, "Cluster"),
        seen,
        remedy=_SCHEDULE_BACKUPS,
        code="no-backup-tool",
        suggestion=all(claim.content is Content.REPLACEABLE for claim in claims),
    )


def _finding(subject: ObjectRef, answers: Sequence[Coverage]) -> Finding:
    """Returns the finding for the claims of one workload, or for the other claims of a namespace."""
    uncovered = [answer for answer in answers if answer.state in _CODES]
    if uncovered:
        return _failure(subject, uncovered)

    for answer in answers:
        if answer.state is State.UNREADABLE:
            return Finding.inconclusive(subject, answer.reason)
    for answer in answers:
        if answer.state is State.UNKNOWN:
            return Finding.skipped(subject, answer.reason)

    reasons = dict.fromkeys(answer.reason for answer in answers)
    return Finding.passed(subject, "; ".join(reasons))


def _failure(subject: ObjectRef, uncovered: Sequence[Coverage]) -> Finding:
    """Returns a failed finding with the reason of the claim that matters most."""
    lead = min(uncovered, key=lambda answer: (bool(_excuse(answer)), answer.state))
    excuse = _excuse(lead)

    names = [answer.claim.name for answer in uncovered]
    claims = f"the claim {names[0]} has" if len(names) == 1 else f"the claims {listed(names)} have"
    missing = "no recent backup" if lead.is_overdue else "no backup"
    seen = f"{claims} {missing}: {lead.reason}"
    if excuse:
        seen += f". {excuse}"

    if lead.is_overdue:
        related, cause = lead.reported_as or (None, "")
        return Finding.failed(
            subject,
            seen,
            remedy=lead.remedy,
            code="backup-overdue",
            suggestion=bool(excuse),
            related=[ObjectRef.of(related)] if related else [],
            symptom_of=cause,
        )

    return Finding.failed(
        subject,
        seen,
        remedy=lead.remedy,
        code=_CODES[lead.state] if lead.claim.workload else "other-claims",
        suggestion=bool(excuse),
    )


def _excuse(answer: Coverage) -> str:
    """Says why a claim may have no backup on purpose. Empty if nothing suggests that."""
    content = answer.claim.content
    if content is Content.DATABASE or answer.state is State.MISNAMED:
        return ""
    if content is Content.REPLACEABLE:
        return "That is common for caches, message brokers, search indexes and monitoring data"
    if content is Content.UNUSED:
        return "No workload or pod uses the data"
    if answer.state is State.EXCLUDED:
        return "The exclusion looks deliberate"
    return ""
