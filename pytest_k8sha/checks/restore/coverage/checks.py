"""Checks that a scheduled backup covers each claim. It needs no restore plan, and only reads."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.checks.restore.coverage import inline_volumes
from pytest_k8sha.checks.restore.coverage.recovery_points import (
    TABLE,
    default_coverage,
    recovery_points,
)
from pytest_k8sha.checks.restore.coverage.survey import survey
from pytest_k8sha.checks.restore.data_objectives import rpos_of
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.permissions import WORKLOADS, of_group
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed, plural
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.containers.servers import data_outside_claim
from pytest_k8sha.models.backups import claims as cluster_claims
from pytest_k8sha.models.backups.claims import Claim, Content
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.models.backups.tools import NO_TOOL, OUTSIDE, Coverage, State, Survives
from pytest_k8sha.models.workloads import partial_inventory, unread_kinds
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.models.workloads.state import keeps_data_on_host

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.plan import RestorePlan
    from pytest_k8sha.models.workloads.model import Inventory

_CODES = {
    State.NO_DATA: "no-volume-data",
    State.INACTIVE: "schedule-inactive",
    State.MISNAMED: "namespace-misnamed",
    State.EXCLUDED: "excluded",
    State.NOT_SELECTED: "not-selected",
    State.BLOCKED: "backup-blocked",
    State.IN_CLUSTER: "store-in-cluster",
    State.EXCEEDS_RPO: "exceeds-rpo",
}
_MISSING = {
    State.BLOCKED: "no working backup",
    State.IN_CLUSTER: "no backup elsewhere",
    State.EXCEEDS_RPO: "no backup within the RPO",
}
_SCHEDULE_BACKUPS = (
    f"schedule backups of the data to {OUTSIDE}. Backups made from outside the cluster are not visible: "
    "if you have those, accept this with that reason"
)
_SCHEDULE_DUMPS = (
    f"schedule dumps of the database to {OUTSIDE}. Backups of the node that has its hostPath volume are not visible: "
    "if you have those, accept this with that reason"
)


@check(
    "RST-COV-001",
    "A scheduled backup covers the data of every claim",
    severity="high",
    impact="observe",
    why="Replicas do not bring back deleted or corrupted data. A backup reports success for what it selects, and says "
    "nothing about the rest.",
    remedy=f"Schedule backups of the volumes, or dumps of the database, to {OUTSIDE}.",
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
            remedy=f"Have the schedule copy the volumes to {OUTSIDE}.",
        ),
        Cause(
            "backup-cannot-work",
            "loss",
            "The next backup of {object} cannot work",
            code="backup-blocked",
        ),
        Cause(
            "backups-inside-cluster",
            "loss",
            "{object} {keeps|keep} backups inside the cluster, where they are lost with it",
            code="store-in-cluster",
            object="cluster",
            remedy=f"Write the backups to {OUTSIDE}; then create a backup. If the old store has a claim, "
            "back that up too, or delete it when nothing needs its data.",
        ),
        Cause(
            "snapshots-in-same-storage",
            "loss",
            "{object} {has|have} volumes whose only backups are snapshots, which are lost with their storage",
            code="same-storage",
            object="cluster",
        ),
        Cause(
            "recovery-point-too-old",
            "loss",
            "The last backup of {object} is older than the RPO",
            code="exceeds-rpo",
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
    reads=[
        *WORKLOADS,
        *of_group("httproutes tlsroutes", "gateway.networking.k8s.io"),
        *of_group(
            "adminnetworkpolicies baselineadminnetworkpolicies clusternetworkpolicies",
            "policy.networking.k8s.io",
        ),
        "routes.route.openshift.io",
        "serviceaccounts",
        "cronjobs.batch",
        "jobs.batch",
    ],
    on_copy="configuration",
    needs_cluster="all claims, volumes and backup schedules",
    tags=["backup", "backup-coverage"],
)
def check_coverage(
    cluster: Cluster, namespaces: list[str], judge: Judge, restore_plan: RestorePlan
) -> None:
    """A claim passes if Velero, Longhorn, CloudNativePG, VolSync, K8up, regular CSI snapshots or a backup CronJob
    cover it. The check does not show that a backup restores.
    There is one finding for each workload, and one for the other claims of each namespace. Without
    any backup tool, there is one for the cluster.

    Each tool covers a claim under these conditions:

    - Velero: an active Schedule selects it, has a usable storage location, and its last Backup
      snapshotted or copied the volume.
    - Longhorn: a recurring backup job selects its volume.
    - CloudNativePG: its Cluster has an active ScheduledBackup, and either a snapshot or a base
      backup in the archive that receives its WAL.
    - VolSync: a ReplicationSource names it, and is neither paused nor manual. The address of restic
      or rclone is known only if Secrets can be read.
    - K8up: a Schedule of its namespace selects it or its database's backup command, and a Snapshot
      has that data.
    - CSI snapshots: it has at least three that span more than a day, and the next one is not
      overdue.
    - A backup CronJob: it mounts the claim, or has the address of its database.

    Of several backups, the best counts:

    - A bucket in another region survives the loss of the region, and passes.
    - Another store outside the cluster, or a snapshot of a cloud disk, survives the loss of the
      cluster, and passes.
    - A server, claim or node of this cluster survives only the loss of the volume. It fails, unless
      that store has a backup outside.
    - The same volume, or a snapshot in the same storage, survives nothing, and fails.

    A schedule counts only with a recent success. The claim fails if there is none within the longest
    interval of the schedule plus half of that interval (at least 1 h, at most 12 h). It is skipped
    until the first backup is due, and if a rare schedule last succeeded more than 35 days ago.

    Velero needs a completed PodVolumeBackup or DataUpload of the claim, or a Backup that counts
    snapshots. The claim is skipped if only a `PartiallyFailed` Backup copied it. Snapshots without
    `snapshotMoveData` stay in their storage. With any tool, a claim that is newer than the last
    backup is skipped.

    CloudNativePG does not count if WAL archiving fails, if its ObjectStore, Secret or key is missing,
    or if the current server name has no base backup. VolSync does not count if two claims share a restic
    repository, or if a manual trigger turns off the schedule. A claim is skipped if it relies on
    Syncthing, or on a PreBackupPod of K8up.

    The last restore is a completed Restore of Velero or K8up that wrote this data, or another ready
    CloudNativePG Cluster that was bootstrapped from these backups.

    A CronJob does not count if it lacks a Service, claim, ConfigMap, service account or Secret, or if
    a network policy keeps it from its database or store. Secrets are checked if they can be listed.
    An admin network policy counts for a store outside only if it denies `0.0.0.0/0`, and no earlier
    rule allows a network or domain name on that port. The same policies can stop VolSync and K8up.

    Nor does a CronJob count if it dumps only the schema, leaves the dump in its container, or only
    lists, downloads, prunes or makes a dry run. If it also runs an unknown program, copies only a part of
    the claim, or runs a script that cannot be read from its ConfigMap, the claim is skipped. Paths are
    compared only in a script without variables, conditions and unknown programs. A claim is also
    skipped if a Velero Backup expires before the next one, if two CloudNativePG Clusters share an
    archive, or if VolSync found no files.

    The data is followed through a CronJob's commands, from the dump or the mount to the store. The claim
    is skipped unless each program and option on the way is known to keep everything, as compression
    is, and an exclusion is not. It is also skipped if the job then deletes the upload, or dumps another
    database than the one in the server's `env`. A relative path or a variable may name any file. What
    a program of the job's own image saves is not visible.

    A backup counts only if nothing that decides what it saves, or where, has changed since. Otherwise
    the claim is skipped until the next one. That covers the tool's schedule and store, and the
    ConfigMaps, Secrets and Services that they use. Only known harmless changes are exempt, such as
    labels, the times of a schedule, retention, resource requests and logins.

    The settings are compared with those in the last Job or Backup. Without such a record, each later
    write in `managedFields` counts if its manager owns a deciding field. The API server records no
    time for a patch that only removes a field. A copy has no such times, and neither has a Secret
    that you may not list.

    A Velero Backup counts its snapshots, and does not say which volumes they are of. The claims that
    rely on them are skipped if the count is too low, or if claims were deleted or excluded since.
    A deletion is visible only in the count, or in a released volume.

    A store is inside the cluster if it is a Service with pods, the address of a node, pod or load
    balancer, the host of an Ingress or route, a claim on a disk, a `hostPath` or an `emptyDir`. It
    counts only if its own claims have a backup outside. A claim on an outside NFS server counts.
    A bucket survives the loss of the region only if the labels of all nodes name other regions.
    If the place is unknown, the claim is skipped. Replication that is configured inside a store is not visible.

    With a BIA, data has the RPO of the entry that names its workload, operator, Service or claim,
    or else the shortest of the services that call it. Other data has `objectives.rpo` of the restore
    plan, if that is set. Continuous archiving meets an RPO of five minutes or more.

    A database without claims is in the table of recovery points. It has a finding only if a CronJob
    dumps it, or if its data is in a `hostPath` volume.

    A claim is skipped if a tool or operator that k8sha does not read may back it up. It is
    inconclusive if the objects of a known tool cannot be listed. The backup of a volume is skipped if
    a well-known server may keep its data outside the claim. So is a workload that writes to a volume
    without a claim, such as `nfs` or `hostPath`.

    Some findings are suggestions: those for caches, message brokers, search indexes, monitoring
    systems and unused claims, and those for claims that are explicitly excluded, unless they belong
    to a database. A cache is a problem if a Velero Schedule names its namespace and copies none of
    its volumes.

    A sidecar, or a backup CronJob in the claim's namespace, also counts as a tool that may back it
    up. On a copy, so do Velero's resource policies, and the Schedules in a snapshot of an earlier
    release. There, a namespace is still reported if its claims are the only ones that account for
    the volumes that the last Backup did not save. On a copy, a backup has the age that it had in
    the snapshot.

    In the table of recovery points, a row says
    `restores` if the last real restore passed, within a year, for a cluster with the same UID. If
    the backups have stopped since, it says `passed`. Restores of PostgreSQL archives, stored dumps,
    Velero's volume files and restored claims count. Manifests, and dumps or snapshots that a check
    creates, do not. An earlier failed restore comes first in the table, but does not change the
    exit code.
    """
    objects = ClusterObjects(cluster)
    inventory = partial_inventory.read(cluster, namespaces, judge)
    claims = cluster_claims.read(objects, namespaces, inventory)
    claims += cluster_claims.databases_without_claims(objects, claims, namespaces, inventory)
    judge.add(_inline_volumes(inventory, claims))
    if not claims:
        _require_no_system_claims(objects, namespaces)
        judge.measure("claims", 0, "claims")
        raise NotEvaluated("there is no PersistentVolumeClaim")

    rpos = rpos_of(cluster, claims, namespaces, restore_plan)
    answers = survey(objects, claims, rpos)
    answers = {claim: _unless_data_elsewhere(answer) for claim, answer in answers.items()}
    answers = {claim: _with_unknown_place(answer) for claim, answer in answers.items()}
    judge.table(TABLE, [vars(row) for row in recovery_points(objects, claims, answers, rpos)])

    judged = {
        claim: answer for claim, answer in answers.items() if claim.is_real or answer.schedule
    }
    for claim in claims:
        if claim not in answers and _is_host_path_database(claim):
            judged[claim] = replace(default_coverage(objects, claim), remedy=_SCHEDULE_DUMPS)

    findings = list(_findings(cluster.name, claims, judged))
    if not findings:
        raise NotEvaluated("no workload has a bound PersistentVolumeClaim")

    for finding in findings:
        # A namespace stands for its claims without a workload, and that workload may be unread.
        lacks_workload = finding.object and finding.object.kind == "Namespace"
        judge.add(
            [
                inventory.unread.doubt(finding, *unread_kinds.WORKLOADS)
                if lacks_workload
                else finding
            ]
        )


def _is_host_path_database(claim: Claim) -> bool:
    """Unlike data in an emptyDir, data in a hostPath volume is meant to last."""
    return not claim.is_real and claim.workload is not None and keeps_data_on_host(claim.workload)


def _inline_volumes(inventory: Inventory, claims: Sequence[Claim]) -> Iterator[Finding]:
    """Skips the workloads that keep data without a claim, except the databases that are judged without one."""
    databases = {claim.workload.ref for claim in claims if claim.workload and not claim.is_real}
    for workload in inventory.workloads:
        volumes = inline_volumes.with_data(workload)
        if volumes and workload.ref not in databases:
            reason = f"it writes to {listed(volumes)}, and only the backups of claims are checked"
            yield Finding.skipped(workload, reason, code="inline-volume")


def _require_no_system_claims(objects: ClusterObjects, namespaces: Sequence[str]) -> None:
    """Raises `NotEvaluated` if a run of the whole cluster has left out the claims of system namespaces."""
    if namespaces:
        return

    claims = objects.list("", "PersistentVolumeClaim")
    with_claims = {claim["metadata"]["namespace"] for claim in claims}
    left_out = sorted(name for name in with_claims if not is_judged(name, namespaces))
    if left_out:
        raise NotEvaluated(
            "only system namespaces have claims",
            remedy=f"check them with --namespace {','.join(left_out)}",
        )


def _unless_data_elsewhere(answer: Coverage) -> Coverage:
    """Keeps the backup of a volume from passing if the server may keep its data outside that volume."""
    workload = answer.claim.workload
    if answer.state is not State.COVERED or answer.is_dump or workload is None:
        return answer

    scope = Scope(lambda _, kind: [workload.obj] if kind == workload.kind else [])
    containers = [container for pod in scope.pods for container in pod.containers]
    findings = map(data_outside_claim, containers)
    mistake = next((finding for finding in findings if finding is not None), None)
    if mistake is None:
        return answer

    doubt = (
        f"the data directory of the server may not be on the claim; if it is not, {mistake.remedy}"
    )
    return replace(answer, state=State.UNKNOWN, reason=answer.reason_with(doubt))


def _is_unplaced(answer: Coverage) -> bool:
    """Whether a backup exists, in a place that may be lost with the cluster."""
    return answer.state is State.COVERED and answer.survives is Survives.UNKNOWN


def _with_unknown_place(answer: Coverage) -> Coverage:
    if not _is_unplaced(answer):
        return answer

    place = answer.store.description if answer.store else ""
    backups = f"the backups in {place}" if place else "the backups"
    doubt = f"it is not known whether {backups} are outside the cluster"
    return replace(answer, reason=answer.reason_with(doubt))


def _findings(
    cluster: str, claims: Sequence[Claim], answers: Mapping[Claim, Coverage]
) -> Iterator[Finding]:
    known = list(answers.values())
    without_tool = [c for c in claims if c not in answers and c.workload and c.is_bound]

    # Where some claims have backups, the others were probably forgotten. Otherwise the cause is one missing tool.
    if any(map(_is_scheduled, known)):
        known += [Coverage(c, State.NOT_SELECTED, NO_TOOL, _SCHEDULE_BACKUPS) for c in without_tool]
    elif without_tool:
        yield _no_tool(cluster, without_tool)

    by_subject = grouped((_subject(answer.claim), answer) for answer in known)
    for subject in sorted(by_subject, key=str):
        yield _finding(subject, by_subject[subject])


def _is_scheduled(answer: Coverage) -> bool:
    """Whether something is set up to back up the claim, whatever its last result."""
    is_unconfirmed = answer.state is State.UNKNOWN and answer.schedule is not None
    has_run = answer.state is State.COVERED or answer.state in _MISSING
    return has_run or answer.is_overdue or is_unconfirmed


def _subject(claim: Claim) -> ObjectRef:
    return claim.workload.ref if claim.workload else ObjectRef.for_namespace(claim.namespace)


def _no_tool(cluster: str, claims: Sequence[Claim]) -> Finding:
    """Returns the one finding for all claims of a cluster without a backup tool. It names databases first."""
    by_importance = sorted(claims, key=lambda claim: claim.content.value)
    workloads = list(dict.fromkeys(str(claim.workload) for claim in by_importance))
    count = plural(len(claims), "claim holds", "claims hold")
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
        title=_no_tool_title(by_importance),
    )


def _no_tool_title(claims: Sequence[Claim]) -> str:
    workloads = [f"{claim.namespace}/{claim.workload.name}" for claim in claims if claim.workload]
    names = listed(list(dict.fromkeys(workloads)))
    return (
        f"{{object}} {{has|have}} no visible backup of the data of {names}{_local_volumes(claims)}"
    )


def _local_volumes(claims: Sequence[Claim]) -> str:
    """Returns the end of a title that names the claims whose volumes are local to a node. Empty if there are none."""
    specs = {claim: value_at(claim.volume, "spec") or {} for claim in claims}
    local = [claim for claim in claims if specs[claim].keys() & {"local", "hostPath"}]
    if not local:
        return ""

    names = listed([claim.name for claim in local])
    subject = f"the claim {names} has" if len(local) == 1 else f"the claims {names} each have"
    fact = f"; {subject} a volume that is local to one node"
    if all(specs[claim].get("persistentVolumeReclaimPolicy") == "Delete" for claim in local):
        fact += ", with the reclaim policy Delete"
    return fact


def _finding(subject: ObjectRef, answers: Sequence[Coverage]) -> Finding:
    """Returns the finding for the claims of one workload, or for the other claims of a namespace."""
    uncovered = [answer for answer in answers if answer.state in _CODES]
    if uncovered:
        return _failure(subject, uncovered)

    for answer in answers:
        if answer.state is State.UNREADABLE:
            return Finding.inconclusive(subject, answer.reason)
    for answer in answers:
        if answer.state is State.UNKNOWN or _is_unplaced(answer):
            return Finding.skipped(subject, answer.reason)

    reasons = dict.fromkeys(map(_with_place, answers))
    return Finding.passed(subject, "; ".join(reasons))


def _with_place(answer: Coverage) -> str:
    place = answer.store.description if answer.store else ""
    return f"{answer.reason}; the backups are in {place}"


def _failure(subject: ObjectRef, uncovered: Sequence[Coverage]) -> Finding:
    """Returns a failed finding with the reason of the claim that matters most."""
    lead = min(uncovered, key=lambda answer: (bool(_excuse(answer)), answer.state))
    excuse = _excuse(lead)

    names = [answer.claim.name for answer in uncovered]
    claims = f"the claim {names[0]} has" if len(names) == 1 else f"the claims {listed(names)} have"
    if not lead.claim.is_real:
        claims = "the database has"
    missing = "no recent backup" if lead.is_overdue else _MISSING.get(lead.state, "no backup")
    seen = f"{claims} {missing}: {lead.reason}"
    if excuse:
        seen += f". {excuse}"

    is_symptom = lead.is_overdue or lead.state is State.BLOCKED
    related, cause = lead.reported_as if is_symptom and lead.reported_as else (None, "")
    return Finding.failed(
        subject,
        seen,
        remedy=lead.remedy,
        code=_code(lead),
        suggestion=bool(excuse),
        related=[related] if related else [],
        symptom_of=cause,
        title=_title(lead),
        caused_by=None if excuse else lead.caused_by,
    )


def _title(answer: Coverage) -> str:
    """Returns the title of a failure, if it has facts that the title of its cause lacks."""
    code = _code(answer)
    place = answer.store.description if answer.store else ""
    if code == "store-in-cluster" and place and not answer.doubt:
        backups = f"{answer.tool} backups" if answer.tool else "backups"
        title = f"{{object}} {{keeps|keep}} {backups} in {place}, so they are lost with the cluster"
        return f"{title}; {answer.tool} also has no schedule" if answer.has_no_schedules else title

    local_volume = _local_volumes([answer.claim])
    if code == "not-selected" and local_volume:
        return f"{{object}} {{has|have}} no backup{local_volume}"
    return ""


def _code(answer: Coverage) -> str:
    if answer.is_overdue:
        return "backup-overdue"
    if answer.state is State.IN_CLUSTER and answer.store and answer.store.is_same_storage:
        return "same-storage"
    if answer.claim.workload or answer.state in _MISSING:
        return _CODES[answer.state]
    return "other-claims"


def _excuse(answer: Coverage) -> str:
    """Says why a claim may have no backup on purpose. Empty if nothing suggests that."""
    content = answer.claim.content
    if answer.state is State.IN_CLUSTER and answer.doubt:
        return answer.doubt
    if content is Content.DATABASE or answer.state is State.MISNAMED:
        return ""
    if content is Content.REPLACEABLE and not answer.misses_its_target:
        return "That is common for caches, message brokers, search indexes and monitoring data"
    if content is Content.UNUSED:
        return "No workload or pod uses the data"
    if answer.state is State.EXCLUDED:
        return "The exclusion looks deliberate"
    return ""
