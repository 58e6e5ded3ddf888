"""Checks that a manifest backup is readable, accepted by the API server, recent, complete and restorable."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.controls import BACKUP, RESTORE
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.errors import (
    ApiError,
    FileProblem,
    FileProblems,
    Inconclusive,
    K8shaError,
    NotEvaluated,
)
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.experiments.backups.manifests import apply, completeness
from pytest_k8sha.experiments.backups.manifests import backup as backups
from pytest_k8sha.experiments.backups.manifests.restore import REMEDY, ManifestRestore
from pytest_k8sha.experiments.backups.restore.destination import Destination
from pytest_k8sha.experiments.backups.restore.driver import Restore
from pytest_k8sha.experiments.probes.cluster_health import control_plane
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import check_age, in_time

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.manifests.backup import Backup
    from pytest_k8sha.experiments.backups.plan import ManifestsPlan, Plan

ANEW = "create a new backup with `k8sha backup manifests`, and copy all of it"


@dataclass
class BackupInspection:
    """A manifest backup or its errors, together with the cluster's current objects.

    ``live`` holds those objects, and ``unlisted`` says for each kind that could not be listed why
    not. ``named`` is False if the checks created the backup: it then shows that the objects can be
    restored, but not that backups exist.
    """

    path: Path
    backup: Backup | None
    problems: list[FileProblem]
    live: dict[Key, dict[str, Any]]
    unlisted: dict[str, str]
    named: bool = True

    @property
    def began(self) -> float:
        """When the backup began, in seconds since the epoch; infinity if the backup does not say."""
        started = self.good.about.get("started")
        return seconds_of(started) if started else inf

    def must_be_named(self) -> None:
        """Raises `NotEvaluated` for a backup that was made for the checks: it is always recent and complete."""
        if not self.named:
            raise MissingPrerequisite(
                ReasonCode.NEEDS_RESTORE_PLAN,
                "no restore plan names a manifest backup",
                remedy="manifests: {backup: FILE}",
            )

    @property
    def good(self) -> Backup:
        """Returns the backup. Raises `Inconclusive` if it could not be read."""
        if self.backup is None:
            raise Inconclusive(f"the backup {self.path.name} cannot be read: {self.problems[0]}")
        return self.backup


def subject(cluster: Cluster, plan: ManifestsPlan, folder: Path) -> BackupInspection:
    """Reads the backup that the plan names, or makes one in ``folder``."""
    path = plan.backup or folder / "manifests"
    backup: Backup | None = None
    problems: list[FileProblem] = []
    if plan.backup is None:
        backups.make(cluster, path)

    try:
        backup = backups.read(path)
    except FileProblems as error:
        problems = error.problems

    live, unlisted = backups.inventory(cluster)
    return BackupInspection(path, backup, problems, live, unlisted, named=plan.backup is not None)


@check(
    "RST-MAN-001",
    "A manifest backup is readable and holds every required kind",
    severity="critical",
    impact="observe",
    why="Without a test, a duplicate key, a truncated file or a missing kind is only noticed during a disaster.",
    remedy=f"C{ANEW[1:]}.",
    controls=BACKUP,
    causes=[Cause("manifest-backup-incomplete")],
)
def check_readable(manifest_backup: BackupInspection, restore_plan: Plan, judge: Judge) -> None:
    """Folders, tar files and zip files are read in memory, within the size limits. Files can be UTF-8
    or UTF-16. The whole backup is rejected if it contains a path with `..`, an absolute path, a
    link or a device. All errors are reported together: invalid YAML or JSON, no objects, a
    duplicate key or object, or files or object counts that differ from `metadata.json`. A CRD whose
    kind cannot be served is rejected individually, and the restore continues.

    On an existing cluster below the ceiling *exercise*, the checks create their own backup only if
    the restore plan has the key `manifests`. A backup fails if a kind cannot be read, or if an
    aggregated API that stores objects does not respond.
    """
    manifest_backup.must_be_named()
    for problem in manifest_backup.problems:
        where, _, message = str(problem).partition(": ")
        judge.failed(
            ObjectRef.for_name(where), seen=message, remedy=ANEW, code="backup-file-invalid"
        )

    if manifest_backup.backup is None:
        return

    judge.control(bool(manifest_backup.backup.objects), "the backup holds objects")
    live = ((key, obj) for key, obj in manifest_backup.live.items() if not normalize.skipped(obj))
    # Besides the kinds that the plan requires, the backup needs each kind that had an object when it began.
    older = {
        key.qualified for key, obj in live if not normalize.made_since(obj, manifest_backup.began)
    }
    by_kind = Counter(key.kind for key in manifest_backup.backup.objects)
    # Two API groups may have kinds with the same name, such as Service; count them separately.
    by_qualified_kind = Counter(key.qualified for key in manifest_backup.backup.objects)
    for kind in sorted({*restore_plan.manifests.required, *older}):
        count = by_qualified_kind[kind]
        if kind not in older:
            count = max(count, by_kind[kind])
        subject = ObjectRef.for_name(f"kind {kind}")
        remedy = "include this kind in the backup"
        judge.that(count > 0, subject, seen=f"{count} objects", remedy=remedy, code="kind-missing")

    for kind, reason in manifest_backup.unlisted.items():
        qualified = kind.removesuffix(".")
        if not by_qualified_kind[qualified]:
            seen = f"the backup has none, and those of the cluster could not be read: {reason}"
            judge.inconclusive(ObjectRef.for_name(f"kind {qualified}"), seen)


@check(
    "RST-MAN-002",
    "The API server accepts every object of a manifest backup unchanged",
    severity="high",
    impact="rehearse",
    why="The API server drops a field that it does not know without an error, and the restored object differs from "
    "the original.",
    remedy="Correct the field that the finding names.",
    controls=BACKUP,
    causes=[Cause("manifest-backup-not-restorable")],
)
def check_accepted(cluster: Cluster, manifest_backup: BackupInspection, judge: Judge) -> None:
    objects = {
        key: obj for key, obj in manifest_backup.good.objects.items() if not normalize.skipped(obj)
    }

    def rehearse(key: Key) -> K8shaError | None:
        error = _dry_run_error(cluster, key, objects[key])
        causes = _causes(error)
        if causes and key in manifest_backup.live:
            # An update may fail only because of the live object: a Deployment's selector is immutable, and a claim
            # cannot shrink. An invalid object is also rejected under a new name.
            create_error = _dry_run_error(cluster, replace(key, name=nonce()), objects[key])
            if create_error is None:
                return None
            if not causes & _causes(create_error):
                return Inconclusive(
                    f"it is rejected as an update ({_describe(error)}) and as a new object ({_describe(create_error)})"
                )
        return error

    with ThreadPoolExecutor(backups.AT_ONCE) as pool:
        for key, error in zip(sorted(objects), pool.map(rehearse, sorted(objects)), strict=True):
            if error is None:
                judge.passed(key, "accepted in a dry run")
            elif isinstance(error, NotEvaluated) or (
                isinstance(error, ApiError) and _is_refusal(error)
            ):
                remedy = "correct the field, or include the definition of the kind"
                judge.failed(key, seen=_describe(error), remedy=remedy, code="dry-run-rejected")
            else:
                judge.inconclusive(key, str(error))


def _dry_run_error(cluster: Cluster, key: Key, obj: dict[str, Any]) -> K8shaError | None:
    """Returns the error of a dry run of the object as ``key``, or None if the API server accepts it."""
    query = {
        "fieldManager": apply.FIELD_MANAGER,
        "force": "true",
        "fieldValidation": "Strict",
        "dryRun": "All",
    }
    body = apply.clean(obj)
    body["metadata"]["name"] = key.name
    try:
        path = cluster.client.discovery.find(obj["apiVersion"], key.kind).path(
            key.namespace, key.name
        )
        cluster.client.request(
            "PATCH", path, query=query, body=body, content_type="application/apply-patch+yaml"
        )
    except K8shaError as error:
        return error
    return None


def _describe(error: K8shaError | None) -> str:
    """Describes an error without the values that validation quotes, which may be secret."""
    causes = (
        f"{field}: {redact_text(message)}".removeprefix(": ")
        for field, message in sorted(_causes(error))
    )
    return "; ".join(causes) or str(error)


def _causes(error: K8shaError | None) -> set[tuple[str, str]]:
    """Returns the invalid fields of an object, each with its problem. Empty for any other error."""
    if not isinstance(error, ApiError) or error.status != 422:
        return set()
    causes = error.details.get("causes") or [{"message": error.message}]
    return {(cause.get("field", ""), cause.get("message", "")) for cause in causes}


def _is_refusal(error: ApiError) -> bool:
    """Whether the server rejected the object as invalid."""
    return error.status in {400, 422} or apply.UNKNOWN_FIELD in error.message


@check(
    "RST-MAN-005",
    "A manifest backup is from this cluster and recent enough",
    severity="high",
    impact="observe",
    why="Backups stop without an error: the last one that worked may be a year old.",
    remedy="Create backups on a schedule, and monitor the age of the newest.",
    controls=BACKUP,
    causes=[Cause("manifest-backup-incomplete")],
)
def check_backup_age(
    cluster: Cluster, manifest_backup: BackupInspection, restore_plan: Plan, judge: Judge
) -> None:
    manifest_backup.must_be_named()
    about = manifest_backup.good.about
    if not about:
        name = manifest_backup.path.name
        problem = (
            f"the backup {name} has no metadata.json from `k8sha backup`, so its age is unknown"
        )
        raise NotEvaluated(problem)

    ref = ObjectRef.for_name("backup")
    uid = about["cluster"]["uid"]
    cluster_uid = cluster.capabilities.uid
    if uid and cluster_uid:
        origin = f"the cluster with the uid {uid}"
        if uid != cluster_uid:
            origin = f"{origin}, which is a different cluster"
        remedy = "name a backup of this cluster"
        judge.that(
            uid == cluster_uid,
            "origin",
            seen=origin,
            remedy=remedy,
            name="backup",
            code="other-cluster",
            about=ref,
        )
    else:  # the UID is empty if the request for it failed
        reason = f"{'the cluster' if uid else 'the backup'} does not report the uid of kube-system"
        judge.inconclusive("origin", reason, about=ref)

    started = seconds_of(about["started"])
    completed = seconds_of(about["completed"])
    # A backup takes time, so its age is an interval that reaches back to its start.
    begun = Interval(started, max(started, completed))
    now = control_plane.clock(cluster)
    max_age = restore_plan.manifests.max_age
    check_age(judge, "age", begun, now, max_age, "back up more often", name="backup", about=ref)


@check(
    "RST-MAN-003",
    "Every object of the cluster is in the manifest backup, unchanged",
    severity="critical",
    impact="observe",
    why="An object that is not in the backup does not come back, and its absence goes unnoticed until then.",
    remedy="Have the backup read every kind in every namespace.",
    controls=BACKUP,
    causes=[
        Cause(
            "not-in-manifest-backup",
            "loss",
            "The manifest backup of {object} is incomplete",
            object="namespace",
        )
    ],
)
def check_complete(manifest_backup: BackupInspection, judge: Judge) -> None:
    """Every object that is older than the backup must be in it, unless the cluster re-creates it:
    default objects, Endpoints of a Service with a selector, and objects that a controller owns. An
    operator's claims and Secrets are required, because no other object has their content. If an
    object was modified after the backup, its content is not compared.
    """
    manifest_backup.must_be_named()
    backed_up = manifest_backup.good.objects
    fresh = {}
    for key, obj in manifest_backup.live.items():
        why = normalize.changed_after_backup(obj, manifest_backup.began, in_backup=key in backed_up)
        if why:
            fresh[key] = why
    expected = {key: obj for key, obj in manifest_backup.live.items() if key not in fresh}
    comparable = {key: obj for key, obj in backed_up.items() if key not in fresh}
    comparison = completeness.compare(expected, comparable)
    for kind, reason in manifest_backup.unlisted.items():
        judge.inconclusive(ObjectRef.for_name(f"kind {kind}"), f"it could not be read: {reason}")

    for key, why in sorted(fresh.items()):
        judge.skipped(key, why)

    remedy = "include this object in the backup"
    completeness.report(
        judge,
        comparison,
        remedy=remedy,
        remedy_of_different="create a new backup",
    )


@check(
    "RST-MAN-004",
    "A manifest backup restores into an empty cluster, object by object",
    severity="critical",
    impact="observe",
    why="Only a restore shows that the backup includes everything that its objects need.",
    remedy="Add what the refused or missing object needs, such as the definition of its kind.",
    controls=RESTORE,
    causes=[Cause("manifest-backup-not-restorable")],
    tags=["real-restore"],
    trial=FaultTrial("restore", objects_only=True, suggested=True),
)
def check_restores(
    manifest_backup: BackupInspection, scratch: Cluster, restore_plan: Plan, judge: Judge
) -> None:
    """The check restores the backup into an empty, sealed cluster, and compares each object with the backup.

    - Each claim must bind, the pods of each workload must be admitted and scheduled, their
      ConfigMaps and Secrets must exist, and each Service that selects them must get an endpoint. A
      workload needs as many pods as were ready at the time of the backup.
    - The cluster gets simulated nodes with the labels and resources that the pods and their volumes
      require. A pod that still fits on no node is inconclusive, unless its requirements contradict
      each other. A known obstacle counts after 30 seconds without progress. Without one, the result
      is inconclusive after 3 minutes.
    - Each object is *restored-equal*, *restored-different*, *missing*, *skipped-by-rule*, *extra*
      or *unknown*. Different, missing and unknown objects do not pass. An object is unknown if its
      request got no response, for example after a timeout, and the object does not exist
      afterwards.
    - Ignored fields are those that the server sets: cluster-specific metadata and timestamps,
      status, addresses and ports that the manifest does not specify, node names and tokens.
      Finalizers, labels, annotations and data are always compared. Lost owner references are
      counted separately.
    - APIServices, policies and webhooks are restored last, because their servers are not yet
      running in a new cluster.

    Like Velero, the restore removes what belongs to the old cluster, such as cluster IPs and node
    names. Node ports are kept. `kube-system`, `kube-public` and `kube-node-lease` are neither
    backed up nor restored. Some objects need more:

    - A claim is restored with its volume. If neither the backup nor the cluster has that, it
      requests a new, empty one. On a local cluster, that volume is simulated.
    - A provisioned volume with the reclaim policy `Delete` is restored only on a local cluster,
      where no provisioner can delete its disk.
    - On a local cluster, a hostPath volume gets `Retain` instead of `Delete`, which protects the
      directories of your machine.
    - A Job is restored only if it had not finished.
    - A token Secret that you created is restored without its token, which the new cluster issues.

    The outcome of every restore, also of Velero and etcd, is judged by these rules:

    - A claim is not evaluated if its volume is simulated, it was Pending before, or it waits for
      its first pod.
    - A workload is not evaluated if it had no ready pod, or needs an excluded object or a
      controller that does not run. On a local cluster, neither is one without its image pull
      secret. It fails if a restored ValidatingAdmissionPolicy denies a dry run of its next pod.
    - Unless the restore is of a whole local cluster, each restored custom resource that was Ready or
      Available must be so again. The workloads of its operator are judged like the others.
    - A Service is not evaluated if it selects no restored workload, for example because an operator
      creates its pods. It fails if each `targetPort` is a name that its pods lack, and is not
      evaluated if only some are.
    - A CronJob fails without a ConfigMap, Secret, claim or service account that it needs. Otherwise
      it is not evaluated.
    - An Ingress fails without its Service, and a missing TLS Secret is named. Otherwise Ingresses
      and Gateway API routes are not evaluated.
    - Policies, CronJobs and routes are not checked after a restore of etcd.

    A restore into a local cluster does not show that webhooks admit the pods, or that operators and
    CronJobs create theirs. Admission policies see only the pods that are created after them. An
    object that needs a conversion webhook or an aggregated API does not pass there.
    """
    method = ManifestRestore(manifest_backup.good, scratch)
    restore = Restore(method, Destination(scratch)).run()
    in_time(judge, Interval.exactly(restore.duration), restore_plan.objectives)
    restore.report(judge, REMEDY)

    changes = [{"object": str(key), "change": note} for key, note in method.adapted.notes.items()]
    if changes:
        judge.table("changed for the restore", changes)
