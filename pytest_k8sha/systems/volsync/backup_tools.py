"""The claims that VolSync copies. A ReplicationSource copies only the claim that it names, in its own namespace."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.changes import BackupInput, change_since, data_inputs
from pytest_k8sha.checks.restore.coverage.creation import awaiting_first_backup, is_newer
from pytest_k8sha.checks.restore.coverage.obstacles import Obstacle, denied_upload
from pytest_k8sha.checks.restore.coverage.recency import Recency, recency
from pytest_k8sha.core import durations
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.core.kubernetes.timestamps import format_timestamp, parse_timestamp
from pytest_k8sha.extension import condition, labels_of, name_of, value_at
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.models.backups.tools import (
    OUTSIDE,
    RECENT,
    THEN_BACK_UP,
    BackupTool,
    Coverage,
    State,
)
from pytest_k8sha.systems.volsync.destinations import Destination, Destinations

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

GROUP = "volsync.backube"
_SKIPPED_EMPTY = "Directory is empty skipping backup"
"""Only this line of its log shows that a successful mover saved nothing."""
_HARMLESS = (
    "trigger", "paused", "*.cache*", "*.customCA", "*.moverAffinity", "*.moverPodLabels", "*.moverResources",
    "restic.pruneIntervalDays", "restic.retain", "restic.unlock",
)  # fmt: skip
_THEN_COPY = (
    "then wait for the next copy. If you start one with spec.trigger.manual, remove that field "
    "afterwards, because it turns off the schedule"
)


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    listed = objects.list(GROUP, "ReplicationSource")
    named = [obj for obj in listed if value_at(obj, "spec.sourcePVC")]
    if not named:
        return

    namespaces = {claim.namespace for claim in claims}
    relevant = [obj for obj in named if namespace_of(obj) in namespaces]
    destinations = Destinations(objects)
    sources = [_Source(objects, obj, destinations.of(obj)) for obj in relevant]
    by_namespace = grouped((source.namespace, source) for source in sources)

    claim_objects = objects.list("", "PersistentVolumeClaim")
    existing = {(namespace_of(obj), name_of(obj)) for obj in claim_objects}
    writers = _writers_by_repository(sources, existing)

    for claim in claims:
        neighbours = by_namespace.get(claim.namespace, [])
        own = [source for source in neighbours if source.claim_name == claim.name]
        for source in own:
            sharing = writers.get(source.destination.repository, [])
            yield source.coverage(claim, [s for s in sharing if s.claim_key != source.claim_key])

        if any(is_redacted(source.claim_name) for source in neighbours):
            yield Coverage(claim, State.UNKNOWN, f"the claims that VolSync copies {REDACTED}")
        elif claim.workload and not own:
            yield _omission(claim, [s for s in neighbours if s.claim_key not in existing])


def _writers_by_repository(
    sources: Sequence[_Source], existing_claims: set[tuple[str, str]]
) -> dict[str, list[_Source]]:
    active = [s for s in sources if not s.is_paused and s.claim_key in existing_claims]
    return grouped((s.destination.repository, s) for s in active if s.destination.repository)


def _omission(claim: Claim, without_claim: Sequence[_Source]) -> Coverage:
    """Returns the answer for a claim that no source names. A source whose claim is missing may be meant for it."""
    reason = "no ReplicationSource of VolSync names it"
    remedy = f"create a ReplicationSource for each claim, with a schedule and its own restic repository in {OUTSIDE}"
    if without_claim:
        source = without_claim[0]
        reason += f"; {source.name} names the claim {source.claim_name}, which does not exist"
        remedy = f"correct spec.sourcePVC of {source.name} if it is meant for this data; otherwise {remedy}"
    return Coverage(claim, State.NOT_SELECTED, reason, remedy)


def _stopped_operator(objects: ClusterObjects) -> Obstacle | None:
    deployments = objects.list("apps", "Deployment")
    operators = [
        obj for obj in deployments if labels_of(obj).get("app.kubernetes.io/name") == "volsync"
    ]
    if not operators or any(obj["spec"].get("replicas") != 0 for obj in operators):
        return None

    name = f"{operators[0]['metadata']['namespace']}/{name_of(operators[0])}"
    return Obstacle("its operator has no replicas", f"scale Deployment {name} to one replica")


class _Source:
    """One ReplicationSource."""

    def __init__(self, objects: ClusterObjects, obj: Object, destination: Destination) -> None:
        self.objects = objects
        self.obj = obj
        self.destination = destination
        self.namespace: str = obj["metadata"]["namespace"]
        self.name = f"ReplicationSource {self.namespace}/{name_of(obj)}"
        self.claim_name: str = obj["spec"]["sourcePVC"]
        self.claim_key = (self.namespace, self.claim_name)
        self.is_paused = bool(obj["spec"].get("paused"))
        self.last_sync: str = value_at(obj, "status.lastSyncTime") or ""

    def coverage(self, claim: Claim, sharing: Sequence[_Source]) -> Coverage:
        """``sharing`` are the sources that write other claims to the same repository."""
        answer = Coverage(
            claim,
            State.COVERED,
            f"{self.name} copies the claim",
            schedule=self.obj,
            saved_by=f"VolSync {self.name}",
            last_success=self._recovery_point(),
            store=self.destination.store,
            then_back_up=self._then_back_up,
        )

        if self.is_paused:
            remedy = f"set spec.paused of {self.name} to false"
            return replace(
                answer, state=State.INACTIVE, reason=f"{self.name} is paused", remedy=remedy
            )

        obstacle = self._obstacle(sharing)
        if obstacle:
            return obstacle.applied_to(answer)

        if "syncthing" in self.obj["spec"]:
            reason = f"{self.name} uses Syncthing, which also copies deletions, and reports no completed copy"
            return replace(answer, state=State.UNKNOWN, reason=reason)
        if "external" in self.obj["spec"] and not self.last_sync:
            reason = f"{self.name} leaves the copy to an external provider, which reports none"
            return replace(answer, state=State.UNKNOWN, reason=reason)

        if value_at(self.obj, "spec.trigger.manual"):
            answer = self._manual(answer)
        else:
            answer = self._scheduled(answer)

        if _SKIPPED_EMPTY in (value_at(self.obj, "status.latestMoverStatus.logs") or ""):
            saved_nothing = Recency("its last mover found no files, and saved nothing")
            answer = saved_nothing.applied_to(answer, "")

        own_labels = value_at(self.obj, "spec.restic.moverPodLabels") or {}
        labels = {"app.kubernetes.io/created-by": "volsync", **own_labels}
        denial = denied_upload(self.objects, answer, labels, self.destination.port)
        if denial:
            answer = denial.applied_to(answer)

        if self.last_sync and is_newer(claim.obj, self.obj, answer.last_success):
            return awaiting_first_backup(answer)

        change = change_since(self.objects, self.obj, answer.last_success, self._inputs())
        return replace(answer, outdated_by=change)

    def _inputs(self) -> Iterator[BackupInput]:
        yield BackupInput(self.obj, harmless=_HARMLESS)

        for field in ("restic.repository", "rclone.rcloneConfig"):
            secret = value_at(self.obj["spec"], field)
            if secret:
                yield from data_inputs(self.objects, "Secret", self.namespace, secret)

    def _obstacle(self, sharing: Sequence[_Source]) -> Obstacle | None:
        spec = self.obj["spec"]
        # Forks add movers, so any other field may be one.
        if spec.keys() <= {"sourcePVC", "trigger", "paused"}:
            return Obstacle("it has no replication method", self._repository_remedy)
        if "restic" in spec and not value_at(spec, "restic.repository"):
            return Obstacle("it names no restic repository", self._repository_remedy)

        if "syncthing" in spec and not value_at(spec, "syncthing.peers"):
            remedy = f"add a ReplicationSource with a restic repository in {OUTSIDE}"
            return Obstacle("it has no Syncthing peers", remedy)

        if self.destination.missing_secret:
            secret = f"Secret {self.namespace}/{self.destination.missing_secret}"
            remedy = f"create {secret}, or correct its name in {self.name}"
            return Obstacle(f"its {secret} does not exist", remedy)

        if sharing:
            problem = (
                f"it shares its restic repository with {sharing[0].name}, so each deletes snapshots of the other, and "
                "the newest one may be of the other claim"
            )
            remedy = "give each ReplicationSource a Secret with its own path in RESTIC_REPOSITORY"
            return Obstacle(problem, f"{remedy}; {self._then_back_up}")
        return self._missing_snapshot_class() or self.objects.shared(_stopped_operator)

    @property
    def _then_back_up(self) -> str:
        return _THEN_COPY if value_at(self.obj, "spec.trigger.schedule") else THEN_BACK_UP

    @property
    def _repository_remedy(self) -> str:
        remedy = (
            f"set spec.restic.repository of {self.name} to a Secret for a repository in {OUTSIDE}"
        )
        if not value_at(self.obj, "spec.restic.copyMethod"):
            # The field has no default, and no copy starts without it.
            remedy += ", and set spec.restic.copyMethod"
        return remedy

    def _missing_snapshot_class(self) -> Obstacle | None:
        movers = [value for value in self.obj["spec"].values() if isinstance(value, dict)]
        for mover in movers:
            name = mover.get("volumeSnapshotClassName")
            if not name or mover.get("copyMethod") != "Snapshot":
                continue

            classes = self.objects.list("snapshot.storage.k8s.io", "VolumeSnapshotClass")
            if name not in map(name_of, classes):
                remedy = f"set volumeSnapshotClassName of {self.name} to a class of the volume's CSI driver"
                return Obstacle(f"its VolumeSnapshotClass {name} does not exist", remedy)
        return None

    def _scheduled(self, answer: Coverage) -> Coverage:
        # Without a trigger, the next copy starts as soon as one ends.
        result = self._recency(value_at(self.obj, "spec.trigger.schedule") or "@daily")

        failure = self._failure()
        if failure:
            problem = f"{result.problem}; {failure}" if result.problem else failure
            result = Recency(problem, is_overdue=result.is_overdue or not self.last_sync)

        describe = command(
            "kubectl -n {} describe replicationsource {}", self.namespace, name_of(self.obj)
        )
        return result.applied_to(
            answer, f"check that VolSync runs, and correct what `{describe}` reports"
        )

    def _manual(self, answer: Coverage) -> Coverage:
        """A manual trigger turns off the schedule. A pipeline may change it regularly, which is not visible."""
        remedy = f"remove spec.trigger.manual from {self.name}"
        if value_at(self.obj, "spec.trigger.schedule"):
            return Obstacle("spec.trigger.manual turns off its schedule", remedy).applied_to(answer)

        problem = "only when spec.trigger.manual changes"
        if self.last_sync:
            problem += f"; its last copy is from {self.last_sync}"

        age = answer.age(self.objects)
        if age is None:
            age = self.objects.age(self.obj["metadata"]["creationTimestamp"])
        return Recency(problem, is_overdue=age > RECENT).applied_to(
            answer, f"{remedy}, and set spec.trigger.schedule"
        )

    def _recency(self, schedule: str) -> Recency:
        since = self.obj["metadata"]["creationTimestamp"]
        return recency(self.objects, schedule, last_success=self.last_sync, since=since)

    def _failure(self) -> str:
        if value_at(self.obj, "status.latestMoverStatus.result") == "Failed":
            return "its last mover failed"
        if condition(self.obj, "Synchronizing").get("reason") == "Error":
            return "its condition Synchronizing reports an error"
        return ""

    def _recovery_point(self) -> str:
        """Returns the start of the last copy. A mover that is retried for days still uploads the snapshot of then."""
        duration = durations.seconds(value_at(self.obj, "status.lastSyncDuration") or "") or 0
        try:
            return format_timestamp(parse_timestamp(self.last_sync) - timedelta(seconds=duration))
        except ValueError, OverflowError:
            return self.last_sync


BACKUP_TOOLS = [BackupTool("VolSync", _coverage)]
