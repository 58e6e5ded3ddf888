"""Compares what a Schedule should save of a claim with what its Backups did save."""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.restore.coverage.changes import BackupInput, change_since
from pytest_k8sha.checks.restore.coverage.creation import (
    awaiting_first_backup,
    awaiting_next_backup,
    is_imported,
    is_newer,
)
from pytest_k8sha.checks.restore.coverage.obstacles import Obstacle
from pytest_k8sha.checks.restore.coverage.recency import Recency, recency
from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.extension import labels_of, name_of, value_at
from pytest_k8sha.models.backups.tools import Coverage, State, Store
from pytest_k8sha.systems.velero.completed_backups import defect_of, doubt_about, recovery_point
from pytest_k8sha.systems.velero.installation import GROUP
from pytest_k8sha.systems.velero.recovery_points.copies import VolumeCopies, key_of
from pytest_k8sha.systems.velero.recovery_points.inputs import inputs_of
from pytest_k8sha.systems.velero.recovery_points.locations import store_of
from pytest_k8sha.systems.velero.schedules import template_of
from pytest_k8sha.systems.velero.scope import has_redacted_scope
from pytest_k8sha.systems.velero.template import LEFT_OUT, Choice, includes
from pytest_k8sha.systems.velero.volume_methods import (
    COPIES_FILES,
    MOVES_SNAPSHOTS,
    TAKES_CSI_SNAPSHOTS,
    Method,
    snapshot_class_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.systems.velero.installation import Installation

_RECORDS = {COPIES_FILES: "PodVolumeBackup", MOVES_SNAPSHOTS: "DataUpload"}
"""The methods that put the data into the storage location, and the kind that records each copy."""
_COMPLETED = ("volumeSnapshotsCompleted", "csiVolumeSnapshotsCompleted")


class ExpectedSnapshots(NamedTuple):
    """The volumes that can account for the snapshots that a Backup counts."""

    required: int
    """Those of the claims for which the count is the only evidence."""
    withdrawn: int
    """Those whose claims were deleted or excluded since. Each may have one of the snapshots."""
    possible: int
    """All that still exist, and that the Backup may have included."""


class BackupEvidence:
    """The Backups of one Schedule."""

    def __init__(self, velero: Installation, schedule: Object) -> None:
        self.velero = velero
        self.objects = velero.objects
        self.schedule = schedule
        self.template = template_of(schedule)

        finished = sorted(velero.finished_backups(schedule), key=recovery_point, reverse=True)
        self._usable = [backup for backup in finished if not defect_of(self.objects, backup)]
        self._last = next((b for b in self._usable if b["status"]["phase"] == "Completed"), None)

    def applied_to(self, answer: Coverage, method: Method) -> Coverage:
        """Adds the place of the backups to an answer, and corrects it if they lack the claim."""
        if method.state not in {State.COVERED, State.UNKNOWN, State.INACTIVE}:
            return replace(answer, last_success="", store=self.next_location)

        saved_by = f"Velero Schedule {self.velero.namespace}/{name_of(self.schedule)}"
        answer = replace(answer, saved_by=saved_by, store=self.store(answer.claim, method))
        if method.state is not State.COVERED:
            return answer

        answer = replace(answer, outdated_by=self._change)
        kind = _RECORDS.get(method)
        if kind and self.objects.serves(GROUP, kind):
            answer = self._by_copies(answer, kind)
            obstacle = self._broken_repositories.get(answer.claim.namespace)
            return (
                obstacle.applied_to(answer)
                if obstacle and answer.state <= State.UNKNOWN
                else answer
            )

        if self._last is None or doubt_about(self._last, [answer.claim.namespace]):
            return replace(answer, last_success="")
        if _has_newer_storage(answer.claim, self._last):
            return awaiting_first_backup(answer)

        choice = self._last_choice
        if choice and not choice.takes_claim(answer.claim.obj, answer.claim.pods):
            problem = f"its last Backup {name_of(self._last)} did not select the claim"
            return awaiting_next_backup(answer, problem)
        if not kind and lacks_snapshots(self._last):
            is_certain = not self._is_imported(self._last) or _counts_snapshots(self._last)
            return self._missing(
                replace(answer, last_success=""), self._last, "snapshot", is_certain=is_certain
            )
        return answer

    def relies_on_count(self, claim: Claim, method: Method) -> bool:
        """Whether the last Backup should have a snapshot of a claim, which only its count of snapshots shows."""
        last, choice = self._last, self._last_choice
        if last is None or choice is None or claim.volume is None:
            return False
        if method.state is not State.COVERED or method in _RECORDS:
            return False

        if doubt_about(last, [claim.namespace]) or not choice.takes_claim(claim.obj, claim.pods):
            return False
        if _has_newer_storage(claim, last):
            return False
        return key_of(last) not in self.objects.shared(VolumeCopies).backups_of(claim)

    @cached_property
    def snapshots(self) -> int:
        """How many snapshots the last Backup counts. 0 if it has no count."""
        status = value_at(self._last, "status") or {}
        return sum(status.get(field) or 0 for field in _COMPLETED)

    def is_relabelled(self, claim: Claim) -> bool:
        """Whether labels that decide if the last Backup took a claim may have changed since."""
        if self._last is None:
            return False

        spec = self._last.get("spec") or {}
        has_selector = spec.get("labelSelector") or spec.get("orLabelSelectors")
        labelled = [
            BackupInput(obj, "metadata.labels")
            for obj in (claim.obj, claim.volume)
            if obj and (has_selector or LEFT_OUT in labels_of(obj))
        ]
        return bool(change_since(self.objects, self._last, recovery_point(self._last), labelled))

    def includes(self, namespace: str) -> bool:
        """Whether the last Backup may have included a namespace."""
        return self._last is not None and not doubt_about(self._last, [namespace])

    def existed(self, obj: Object) -> bool:
        """Whether an object is older than the last Backup."""
        return self._last is not None and not is_newer(obj, self._last, recovery_point(self._last))

    def was_released_since(self, volume: Object) -> bool:
        """Whether the claim of a PersistentVolume was deleted after the last Backup, which included its namespace."""
        if self._last is None or value_at(volume, "status.phase") != "Released":
            return False

        namespace = value_at(volume, "spec.claimRef.namespace") or ""
        released = value_at(volume, "status.lastPhaseTransitionTime") or ""
        is_later = released > recovery_point(self._last) and not self.objects.is_copy
        return is_later and self.includes(namespace)

    def with_count(self, answer: Coverage, count: ExpectedSnapshots) -> Coverage:
        """Corrects the answer for a claim that relies on the count, unless that accounts for each such claim."""
        if self._last is None:
            return answer

        counted = f"its last Backup {name_of(self._last)} has snapshots of"
        if self.snapshots < count.required:
            problem = f"{counted} only {self.snapshots} of {count.required} volumes"
        elif not count.required + count.withdrawn <= self.snapshots <= count.possible:
            problem = f"{counted} volumes that may have been deleted or excluded since"
        elif self.is_relabelled(answer.claim):
            problem = f"{counted} the volumes that labels selected before those of this claim were written"
        else:
            return answer

        advice = f"create a new one with `{self.velero.backup_command(self.schedule)}`"
        return awaiting_next_backup(answer, f"{problem}, and does not say of which; {advice}")

    @cached_property
    def next_location(self) -> Store:
        return store_of(self.velero, self.template)

    @cached_property
    def _location(self) -> Store:
        """Where the last Backup is. The Schedule may have been changed since."""
        spec = value_at(self._last, "spec") or {}
        return store_of(self.velero, spec) if spec.get("storageLocation") else self.next_location

    def store(self, claim: Claim, method: Method) -> Store | None:
        """Returns where a method keeps the data of a claim. None if it is not known to save any."""
        # Velero finds a snapshot only through the Backup in its storage location.
        if method in _RECORDS or self._location.is_in_cluster:
            return self._location
        if method.state is not State.COVERED:
            return None

        is_csi = method == TAKES_CSI_SNAPSHOTS
        snapshot_class = snapshot_class_of(self.objects, claim, self.schedule) if is_csi else ""
        return stores_of(self.objects).of_snapshot(claim, snapshot_class)

    @cached_property
    def _broken_repositories(self) -> dict[str, Obstacle]:
        """By namespace. One that was left over from another uploader does not matter beside a ready one."""
        location = self.velero.location_name(self.template)
        repositories = self.velero.own(GROUP, "BackupRepository")
        own = [
            obj for obj in repositories if value_at(obj, "spec.backupStorageLocation") == location
        ]

        obstacles = {}
        for namespace, found in grouped(
            (obj["spec"].get("volumeNamespace"), obj) for obj in own
        ).items():
            if all(value_at(obj, "status.phase") == "NotReady" for obj in found):
                name = f"BackupRepository {self.velero.namespace}/{name_of(found[0])}"
                obstacles[namespace] = Obstacle(
                    f"{name} is NotReady", f"correct what status.message of {name} reports"
                )
        return obstacles

    def _by_copies(self, answer: Coverage, kind: str) -> Coverage:
        claim = answer.claim
        copies = self.objects.shared(VolumeCopies)
        with_claim = copies.backups_of(claim)
        stored = (
            b for b in self._usable if b["status"]["phase"] in {"Completed", "PartiallyFailed"}
        )
        backup = next((b for b in stored if key_of(b) in with_claim), None)

        answer = replace(answer, last_success=recovery_point(backup) if backup else "")
        newest = backup if self._last is None else self._last
        if newest is None:
            return answer
        if backup and answer.is_overdue and self._is_recent(backup):
            reason = f"Backup {name_of(backup)} copied the volume, but is PartiallyFailed, so objects may be missing"
            return replace(answer, state=State.UNKNOWN, reason=reason, remedy="", is_overdue=False)
        if is_newer(claim.obj, newest, recovery_point(newest)):
            return awaiting_first_backup(answer)
        if key_of(newest) in with_claim:
            return answer

        # A new pod may have just got the annotation. Velero does not import the DataUploads of a Backup.
        has_new_pod = any(is_newer(pod, newest, recovery_point(newest)) for pod in claim.pods)
        may_have_changed = kind == "PodVolumeBackup" and has_new_pod
        has_records = copies.has_any(newest) or not self._is_imported(newest)
        is_certain = (
            has_records and not may_have_changed and not (backup and self._is_recent(backup))
        )
        return self._missing(answer, newest, f"{kind} of the claim", is_certain=is_certain)

    def _missing(
        self, answer: Coverage, backup: Object, record: str, *, is_certain: bool
    ) -> Coverage:
        """Returns the answer for a claim that a Completed Backup should have saved, and did not."""
        problem = f"its Backup {name_of(backup)} has no completed {record}"
        may_be_corrected = answer.outdated_by or not self._selected(backup, answer.claim)
        if answer.state is not State.COVERED or not is_certain or may_be_corrected:
            return Recency(problem).applied_to(answer, "")

        logs = command("velero -n {} backup logs {}", self.velero.namespace, name_of(backup))
        create = self.velero.backup_command(self.schedule)
        remedy = (
            f"read in `{logs}` why Velero skipped the volume, and correct that; then run `{create}`"
        )
        reason = f"{answer.saved_by} should save the volume, but {problem}"
        return replace(answer, state=State.NO_DATA, reason=reason, remedy=remedy)

    @cached_property
    def _last_choice(self) -> Choice | None:
        """The filters of the last Backup, if they are known. The Schedule may have been corrected since."""
        spec = value_at(self._last, "spec") or {}
        if has_redacted_scope(spec):
            return None
        return Choice.of(spec, list(self.objects.kinds.values()))

    def _selected(self, backup: Object, claim: Claim) -> bool:
        """Whether the inclusions and selectors of a Backup are known to match a claim."""
        # Velero adds exclusions of its own to each Backup.
        fields = (backup.get("spec") or {}).items()
        spec = {key: value for key, value in fields if not key.startswith("excluded")}
        if has_redacted_scope(spec) or not includes(spec, claim.namespace):
            return False

        choice = Choice.of(spec, list(self.objects.kinds.values()))
        return choice.takes_claim(claim.obj, claim.pods)

    @cached_property
    def _change(self) -> str:
        if self._last is None:
            return ""

        inputs = inputs_of(self.velero, self.schedule, self._last)
        return change_since(self.objects, self._last, recovery_point(self._last), inputs)

    def _is_recent(self, backup: Object) -> bool:
        time = recovery_point(backup)
        schedule = self.schedule["spec"].get("schedule", "")
        return not recency(self.objects, schedule, last_success=time, since=time).problem

    @staticmethod
    def _is_imported(backup: Object) -> bool:
        return is_imported(backup, recovery_point(backup))


def _has_newer_storage(claim: Claim, backup: Object) -> bool:
    """Whether a claim was created, or got its volume, after a Backup."""
    storage = filter(None, [claim.obj, claim.volume])
    return any(is_newer(obj, backup, recovery_point(backup)) for obj in storage)


def may_hold(objects: ClusterObjects, backup: Object, claim: Claim) -> bool:
    """Whether a Backup that includes the namespace of a claim may have its data."""
    if value_at(backup, "status.phase") not in {"Completed", "PartiallyFailed"}:
        return True
    if defect_of(objects, backup) or is_newer(claim.obj, backup, recovery_point(backup)):
        return False
    return not lacks_snapshots(backup) or key_of(backup) in objects.shared(VolumeCopies).backups_of(
        claim
    )


def lacks_snapshots(backup: Object) -> bool:
    """Whether the counts of a Backup show that it has no snapshot at all. Velero omits a count of 0."""
    status = backup["status"]
    if any(map(status.get, _COMPLETED)):
        return False
    if status["phase"] == "Completed" and status.get("csiVolumeSnapshotsAttempted"):
        return "csiVolumeSnapshotsCompleted" in status
    return _counts_snapshots(backup) or bool(value_at(status, "progress.totalItems"))


def _counts_snapshots(backup: Object) -> bool:
    return (
        not backup["status"]
        .keys()
        .isdisjoint({"volumeSnapshotsAttempted", "csiVolumeSnapshotsAttempted"})
    )
