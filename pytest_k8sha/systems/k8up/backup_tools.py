"""The claims that K8up's Schedules cover. A Schedule backs up only its own namespace.

A Backup also succeeds if it finds nothing to save, so the evidence for a claim is a Snapshot with its path.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.changes import BackupInput, change_since, data_inputs
from pytest_k8sha.checks.restore.coverage.creation import awaiting_first_backup, is_newer
from pytest_k8sha.checks.restore.coverage.obstacles import Obstacle, denied_upload, missing_secret
from pytest_k8sha.checks.restore.coverage.recency import Recency, recency
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.extension import annotations_of, name_of, value_at
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.models.backups.tools import (
    OUTSIDE,
    RECENT,
    THEN_BACK_UP,
    BackupTool,
    Coverage,
    State,
)
from pytest_k8sha.systems.k8up import GROUP
from pytest_k8sha.systems.k8up.backends import Backend
from pytest_k8sha.systems.k8up.history import History, has_failed, has_succeeded, time_of
from pytest_k8sha.systems.k8up.selection import Selected, Selection
from pytest_k8sha.systems.k8up.settings import Settings

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

# The Snapshot of a claim shows that the label selectors included it.
_HARMLESS = (
    "archive", "check", "prune", "restore", "resourceRequirementsTemplate", "*keepJobs", "*JobsHistoryLimit",
    "*.accessKeyIDSecretRef", "*.secretAccessKeySecretRef", "backup.activeDeadlineSeconds",
    "backup.concurrentRunsAllowed", "backup.labelSelectors", "backup.promURL", "backup.resources", "backup.schedule",
    "backup.statsURL",
)  # fmt: skip


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    if not (objects.list(GROUP, "Schedule") or objects.list(GROUP, "Backup")):
        return

    for namespace, own_claims in grouped((claim.namespace, claim) for claim in claims).items():
        history = History(objects, namespace)
        with_backups = [
            obj for obj in history.own("Schedule") if value_at(obj, "spec.backup.schedule")
        ]
        schedules = [_Schedule(objects, obj, history) for obj in with_backups]

        for claim in own_claims:
            for schedule in schedules:
                yield from schedule.coverage(claim)
            yield from _unscheduled(objects, claim, history)

            if claim.workload and not schedules:
                reason = f"no K8up Schedule in the namespace {namespace} makes backups"
                remedy = f"create a K8up Schedule in {namespace}, with spec.backup.schedule and a backend in {OUTSIDE}"
                yield Coverage(claim, State.NOT_SELECTED, reason, remedy)


def _unscheduled(objects: ClusterObjects, claim: Claim, history: History) -> Iterator[Coverage]:
    """A pipeline may create Backups regularly."""
    for backup in filter(has_succeeded, history.finished_backups("")):
        if objects.age(time_of(backup)) > RECENT:
            continue

        selection = Selection(
            backup.get("spec") or {}, objects.shared(Settings), history.own("PreBackupPod")
        )
        if any(selected.state <= State.UNKNOWN for selected in selection.of(claim)):
            yield Coverage(
                claim, State.UNKNOWN, "it may be in a recent K8up Backup that no Schedule created"
            )


class _Schedule:
    """One Schedule that makes backups."""

    def __init__(self, objects: ClusterObjects, obj: Object, history: History) -> None:
        self.objects = objects
        self.obj = obj
        self.history = history
        self.namespace = obj["metadata"]["namespace"]
        self.name = f"K8up Schedule {self.namespace}/{name_of(obj)}"
        self.settings = objects.shared(Settings)
        self.backend = Backend(obj)
        self.selection = Selection(
            obj["spec"]["backup"], self.settings, history.own("PreBackupPod")
        )
        self.backups = history.finished_backups(name_of(obj))

    def coverage(self, claim: Claim) -> Iterator[Coverage]:
        for selected in self.selection.of(claim):
            snapshot = self._last_snapshot(selected.path)
            answer = Coverage(
                claim,
                selected.state,
                f"{self.name} {selected.reason}",
                selected.remedy,
                self.obj,
                store=self.backend.store(self.objects, self._default_address(snapshot)),
            )
            if selected.state > State.UNKNOWN:
                # Until the next Backup, no Snapshot has the claim.
                yield replace(answer, remedy=f"{answer.remedy}; {THEN_BACK_UP}")
            else:
                yield self._judged(answer, selected, snapshot)

    def _judged(self, answer: Coverage, selected: Selected, snapshot: Object | None) -> Coverage:
        """Corrects a prediction by what has happened."""
        answer = replace(answer, saved_by=self.name, is_dump=selected.is_command)
        restore = self.history.last_restore(selected.path)
        if restore:
            restored_by = f"K8up Restore {self.namespace}/{name_of(restore)}"
            answer = replace(answer, last_restore=time_of(restore), restored_by=restored_by)

        if snapshot:
            date = snapshot["spec"].get("date", "")
            answer = self._recency(date).applied_to(answer, self._repair)
            if is_newer(answer.claim.obj, snapshot, date):
                answer = awaiting_first_backup(answer)
        else:
            answer = self._without_snapshot(answer)

        evidence = snapshot or self._last_successful_backup
        if evidence and answer.state is State.COVERED:
            inputs = self._inputs(answer.claim, selected)
            change = change_since(self.objects, evidence, answer.last_success, inputs)
            answer = replace(answer, outdated_by=change)

        obstacle = self._obstacle
        if not (obstacle or self.backend.has_pod_config):
            obstacle = self._denied_upload(answer, snapshot)
        return obstacle.applied_to(answer) if obstacle else answer

    def _inputs(self, claim: Claim, selected: Selected) -> Iterator[BackupInput]:
        yield BackupInput(self.obj, harmless=_HARMLESS)

        for kind, name in self.backend.variable_sources():
            yield from data_inputs(self.objects, kind, self.namespace, name)

        # The annotations of the database's pods have its backup command.
        if selected.is_command and claim.workload:
            yield BackupInput(claim.workload.obj, "spec.template.metadata.annotations")

    @cached_property
    def _last_successful_backup(self) -> Object | None:
        return next(filter(has_succeeded, reversed(self.backups)), None)

    def _denied_upload(self, answer: Coverage, snapshot: Object | None) -> Obstacle | None:
        port = self.backend.port(self._default_address(snapshot))
        denial = denied_upload(self.objects, answer, {"k8upjob": "true"}, port)
        if denial is None:
            return None

        remedy = f"{denial.remedy}. They also need the API server, where they create the Snapshots"
        return replace(denial, remedy=remedy)

    def _default_address(self, snapshot: Object | None) -> str:
        """Returns the address of a backend that names none."""
        return self.settings.s3_endpoint or value_at(snapshot, "spec.repository") or ""

    def _without_snapshot(self, answer: Coverage) -> Coverage:
        """Judges a claim by the Backups, which do not say what they saved."""
        claim = answer.claim
        backup = self._last_successful_backup
        answer = self._recency(time_of(backup) if backup else "").applied_to(answer, self._repair)
        if backup is None or answer.state is not State.COVERED:
            return answer
        if is_newer(claim.obj, backup, time_of(backup)):
            return awaiting_first_backup(answer)

        has_snapshots = self.objects.serves(GROUP, "Snapshot") and not self.settings.skips_snapshots
        is_annotated = self.settings.annotation in annotations_of(claim.obj)
        if not has_snapshots and (is_annotated or self.settings.needs_annotation is False):
            return answer

        answer = replace(answer, last_success="")
        paths = list(self.history.snapshots)
        if is_redacted(paths):
            return Recency(f"its Snapshots {REDACTED}").applied_to(answer, "")
        if not (has_snapshots and any(map(self._last_snapshot, paths))):
            return Recency("no Snapshot shows what its Backups saved").applied_to(answer, "")

        reason = f"{self.name} has Snapshots of other data, and none of this claim"
        remedy = "read in the log of the K8up operator why it skips the claim; if that is corrected, create a Backup"
        return replace(answer, state=State.NO_DATA, reason=reason, remedy=remedy)

    def _last_snapshot(self, path: str) -> Object | None:
        snapshots = self.history.snapshots.get(path, [])
        newest_first = sorted(snapshots, key=lambda obj: obj["spec"].get("date", ""), reverse=True)
        own = (
            obj for obj in newest_first if self.backend.may_be(obj["spec"].get("repository", ""))
        )

        # Snapshots from before the operator stopped updating them would look overdue.
        return None if self.settings.skips_snapshots else next(own, None)

    def _recency(self, last_success: str) -> Recency:
        schedule = self.obj["spec"]["backup"]["schedule"].removesuffix("-random")
        since = self.obj["metadata"]["creationTimestamp"]
        result = recency(self.objects, schedule, last_success=last_success, since=since)
        if not (self.backups and has_failed(self.backups[-1])):
            return result

        failure = f"its last Backup {name_of(self.backups[-1])} failed"
        problem = f"{result.problem}; {failure}" if result.problem else failure
        return replace(result, problem=problem, is_overdue=result.is_overdue or not last_success)

    @cached_property
    def _repair(self) -> str:
        describe = command(
            "kubectl -n {} describe schedules.k8up.io,backups.k8up.io", self.namespace
        )
        return f"check that K8up runs, and correct what `{describe}` and the logs of the backup pods report"

    @cached_property
    def _obstacle(self) -> Obstacle | None:
        operator = self.settings.deployment
        if value_at(operator, "spec.replicas") == 0:
            deployment = f"Deployment {operator['metadata']['namespace']}/{name_of(operator)}"
            return Obstacle("its operator has no replicas", f"scale {deployment} to one replica")

        for name in self.backend.secrets():
            if not is_redacted(name) and missing_secret(self.objects, self.namespace, name):
                secret = f"Secret {self.namespace}/{name}"
                return Obstacle(
                    f"its {secret} does not exist",
                    f"create {secret}, or correct its name in {self.name}",
                )
        return None


BACKUP_TOOLS = [BackupTool("K8up", _coverage)]
