"""What one ScheduledBackup has saved of its Cluster, where that is, and whether the next backup can work."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.changes import BackupInput, change_since
from pytest_k8sha.checks.restore.coverage.creation import awaiting_first_backup, is_recreated
from pytest_k8sha.checks.restore.coverage.obstacles import Obstacle, missing_secret
from pytest_k8sha.checks.restore.coverage.recency import Recency, recency
from pytest_k8sha.checks.restore.coverage.stores import stores_of
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import annotations_of, condition, name_of, value_at
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import OUTSIDE, Coverage, State, Store
from pytest_k8sha.systems.cloudnativepg.archives import (
    PLUGIN,
    Archive,
    archive_of,
    in_tree_archive,
    recovered_archive,
)
from pytest_k8sha.systems.cloudnativepg.checks import (
    ARCHIVING,
    BACKUPS_FAIL,
    DEFAULT_METHOD,
    FAILED_PHASES,
    GROUP,
    HIBERNATION,
    can_back_up,
    configured_methods,
    cron_expression,
    last_success,
    method_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

_REPAIR = "correct what the status of the Cluster's Backups or the operator's log reports, and create a Backup"
_THEN_BACK_UP = "then create a Backup"
_SKIP_ARCHIVING = "cnpg.io/skipWalArchiving"
_HARMLESS_IN_SCHEDULE = ("backupOwnerReference", "immediate", "schedule", "suspend", "target")
_HARMLESS_IN_ARCHIVE = ("*Credentials", "data", "endpointCA", "historyTags", "tags", "wal")
"""The fields of a Barman configuration that leave its address as it is."""
_CATALOG_DELAY = HOUR
"""The plugin reads its catalog every 30 minutes by default."""


class ScheduledBackup:
    """One ScheduledBackup, with its Cluster and all Backups of that."""

    def __init__(
        self, objects: ClusterObjects, obj: Object, database: Object, backups: Sequence[Object]
    ) -> None:
        self.objects = objects
        self.obj = obj
        self.database = database
        self.namespace = obj["metadata"]["namespace"]
        self.name = f"ScheduledBackup {self.namespace}/{name_of(obj)}"
        self.method = method_of(obj)
        self.backups = [backup for backup in backups if method_of(backup) == self.method]
        self.is_only_method = {*configured_methods(database), *map(method_of, backups)} <= {
            self.method
        }
        self.archiving = condition(database, ARCHIVING).get("status")
        self.skip_archiving = annotations_of(database).get(_SKIP_ARCHIVING)

    def coverage(self, claim: Claim) -> Coverage:
        answer = Coverage(
            claim,
            State.COVERED,
            f"{self.name} backs up the database",
            schedule=self.obj,
            reported_as=(self.database, BACKUPS_FAIL),
            saved_by=f"CloudNativePG {self.name}",
            last_success=self._last_success,
            store=self._store(claim),
        )
        if self._last_recovery:
            metadata = self._last_recovery["metadata"]
            restored_by = f"Cluster {metadata['namespace']}/{metadata['name']}"
            answer = replace(
                answer, last_restore=metadata["creationTimestamp"], restored_by=restored_by
            )

        if self.obj["spec"].get("suspend"):
            remedy = f"set spec.suspend of {self.name} to false; {_THEN_BACK_UP}"
            return replace(
                answer, state=State.INACTIVE, reason=f"{self.name} is suspended", remedy=remedy
            )
        if annotations_of(self.database).get(HIBERNATION) == "on" and self._last_success:
            return Recency("the Cluster is hibernated").applied_to(answer, "")
        if self._obstacle:
            return replace(self._obstacle.applied_to(answer), reported_as=answer.reported_as)

        is_continuous = bool(self._last_success) and self._archives_wal()
        answer = self._recency.applied_to(replace(answer, is_continuous=is_continuous), _REPAIR)
        if is_recreated(self.objects, self.database, self.obj, self._last_success):
            return awaiting_first_backup(replace(answer, is_continuous=False))
        if answer.store and answer.store.is_in_cluster:  # a doubt must not hide that failure
            return answer
        return Recency(self._doubt).applied_to(replace(answer, outdated_by=self._change), "")

    @cached_property
    def _completed(self) -> list[Object]:
        return [
            backup for backup in self.backups if value_at(backup, "status.phase") == "completed"
        ]

    @cached_property
    def _change(self) -> str:
        return change_since(self.objects, self.obj, self._last_success, self._inputs())

    def _inputs(self) -> Iterator[BackupInput]:
        """A base backup has the whole database, so only its method and its store can change."""
        yield BackupInput(self.obj, harmless=_HARMLESS_IN_SCHEDULE)

        if self.method == DEFAULT_METHOD:
            part = "spec.backup.barmanObjectStore"
            used = self._recorded_address()
            yield BackupInput(self.database, part, _HARMLESS_IN_ARCHIVE, used, ["serverName"])
        elif self.method == "volumeSnapshot":
            yield BackupInput(
                self.database, "spec.backup.volumeSnapshot", ["annotations", "labels"]
            )
        else:
            yield BackupInput(self.database, "spec.plugins")

        if self._archive and self._archive.object_store:
            yield BackupInput(
                self._archive.object_store, "spec.configuration", _HARMLESS_IN_ARCHIVE
            )

    def _recorded_address(self) -> Object | None:
        """Returns the address in the status of the last completed Backup. None if there is none."""
        last = max(self._completed, key=_started, default=None)
        status = last["status"] if last else {}
        if self._archive is None or not (
            status.get("destinationPath") or status.get("endpointURL")
        ):
            return None

        address = {"endpointURL": status.get("endpointURL")}
        for field in ("destinationPath", "serverName"):
            address[field] = status.get(field) or self._archive.configuration.get(field)
        return address

    @cached_property
    def _doubt(self) -> str:
        """Why the archive may lack the WAL of this Cluster."""
        if not self._archive:
            return ""
        if is_redacted(self.skip_archiving):
            return f"the annotation {_SKIP_ARCHIVING} may turn off WAL archiving"

        writers = self.objects.shared(_writers_by_archive).get(self._archive.address, [])
        if len(writers) > 1:
            return f"the Clusters {listed(writers)} share one archive, and may overwrite each other's WAL"
        return ""

    @cached_property
    def _archive(self) -> Archive | None:
        """The archive with the base backups. None for volume snapshots and other plugins, or if it cannot be read."""
        if self.method == DEFAULT_METHOD:
            configuration = value_at(self.database, "spec.backup.barmanObjectStore")
            return in_tree_archive(self.database, configuration, name_of(self.database))
        if (
            self.method == "plugin"
            and value_at(self.obj, "spec.pluginConfiguration.name") == PLUGIN
        ):
            return self._wal_archive
        return None

    @cached_property
    def _wal_archive(self) -> Archive | None:
        try:
            return archive_of(self.objects, self.database)
        except K8shaError:  # the Backups still show the last success, and the place is unknown
            return None

    def _archives_wal(self) -> bool:
        """Whether the changes since the base backup are kept as safely as that is."""
        if self.skip_archiving == "enabled":
            return False

        # The condition is also True if there is no archive.
        if self.archiving != "True" or configured_methods(self.database) <= {"volumeSnapshot"}:
            return False
        if self.method != "volumeSnapshot":
            return True
        return (
            self._wal_archive is not None
            and not self._wal_archive.store(self.objects).is_in_cluster
        )

    def _store(self, claim: Claim) -> Store:
        if self.method == "volumeSnapshot":
            snapshot_class = value_at(self.database, "spec.backup.volumeSnapshot.className") or ""
            return stores_of(self.objects).of_snapshot(claim, snapshot_class)
        return self._archive.store(self.objects) if self._archive else Store("")

    @cached_property
    def _obstacle(self) -> Obstacle | None:
        if not can_back_up(self.database, self.obj):
            remedy = f"configure {OUTSIDE} for the Cluster, and set spec.method of {self.name} to its method"
            remedy += f"; {_THEN_BACK_UP}"
            return Obstacle(f"the Cluster is not configured for the method {self.method}", remedy)

        missing = self._missing_object()
        if missing:
            return Obstacle(
                f"{missing} does not exist",
                f"create {missing}, or correct the reference to it; {_THEN_BACK_UP}",
            )

        if self.skip_archiving == "enabled" and self._archive:
            return Obstacle(
                "WAL archiving is turned off, and a base backup cannot be recovered without its WAL",
                f"remove the annotation {_SKIP_ARCHIVING}, which restarts the instances, and create a Backup",
            )

        if self.archiving == "False" and self.method != "volumeSnapshot":
            remedy = f"correct what the condition {ARCHIVING} of the Cluster reports, and create a Backup"
            return Obstacle(
                "WAL archiving fails, and a base backup cannot be recovered without its WAL", remedy
            )
        return None

    def _missing_object(self) -> str:
        if self._archive is None:
            return ""
        if self._archive.is_missing:
            return f"ObjectStore {self.namespace}/{self._archive.object_store_name}"

        for name in self._archive.secrets():
            if not is_redacted(name) and missing_secret(self.objects, self.namespace, name):
                return f"Secret {self.namespace}/{name}"

        for name, key in self._archive.secret_keys():
            is_visible = not is_redacted([name, key])
            if is_visible and missing_secret(self.objects, self.namespace, name, key):
                return f"the key {key} of Secret {self.namespace}/{name}"
        return ""

    @cached_property
    def _reported_success(self) -> str:
        """The last success according to the Cluster and its Backups, in whichever archive."""
        by_method = last_success(self.database, self.backups, self.method)
        if self.is_only_method and (not by_method or is_redacted(by_method)):
            return last_success(self.database, self.backups)
        return by_method

    @cached_property
    def _last_success(self) -> str:
        """The time of the last base backup in the current archive. Its WAL is of no use with any other."""
        reported = self._reported_success
        if self._archive is None:
            return reported

        in_catalog = self._archive.last_base_backup
        if in_catalog:
            return max(in_catalog, reported, key=seconds_or_zero)
        if in_catalog is not None:
            return ""

        completed = self._completed
        if completed and all(_is_elsewhere(backup, self._archive) for backup in completed):
            return ""
        return reported

    @cached_property
    def _recency(self) -> Recency:
        if self._archive and self._reported_success and not self._last_success:
            age = self.objects.observed_at - seconds_or_zero(self._reported_success)
            problem = f"its current archive has no base backup for the server name {self._archive.server_name}"
            return Recency(problem, is_overdue=age > _CATALOG_DELAY)

        failed = [
            backup for backup in self.backups if value_at(backup, "status.phase") in FAILED_PHASES
        ]
        if failed and not self._last_success:
            return Recency(
                "its Backups have failed, so there is no base backup to replay WAL on",
                is_overdue=True,
            )

        since = max(obj["metadata"]["creationTimestamp"] for obj in (self.database, self.obj))
        result = recency(
            self.objects, cron_expression(self.obj), last_success=self._last_success, since=since
        )
        if not result.problem and any(_started(backup) > self._last_success for backup in failed):
            return replace(result, problem="its last Backup failed")
        return result

    @cached_property
    def _last_recovery(self) -> Object | None:
        """The newest other Cluster that was bootstrapped from these backups, and runs.

        The Cluster's own ``bootstrap`` proves nothing, because it is often changed after the Cluster was created.
        """
        others = [
            obj
            for obj in self.objects.list(GROUP, "Cluster")
            if obj["metadata"] != self.database["metadata"]
        ]
        recovered = [
            obj
            for obj in others
            if value_at(obj, "status.readyInstances") and self._is_source_of(obj)
        ]
        return max(recovered, key=lambda obj: obj["metadata"]["creationTimestamp"], default=None)

    def _is_source_of(self, other: Object) -> bool:
        backup_name = value_at(other, "spec.bootstrap.recovery.backup.name")
        if backup_name:
            return other["metadata"]["namespace"] == self.namespace and backup_name in map(
                name_of, self.backups
            )
        if not (self._archive and self._archive.configuration):
            return False

        try:
            source = recovered_archive(self.objects, other)
        except K8shaError:
            return False
        return source is not None and source.address == self._archive.address


def _writers_by_archive(objects: ClusterObjects) -> dict[tuple[str, str, str], list[str]]:
    """Returns the names of the Clusters that archive WAL, by the address of their archive."""
    pairs = []
    for database in objects.list(GROUP, "Cluster"):
        try:
            archive = archive_of(objects, database)
        except K8shaError:  # its address is unknown
            continue

        is_archiving = condition(database, ARCHIVING).get("status") == "True"
        if is_archiving and archive and archive.configuration and not is_redacted(archive.address):
            pairs.append((archive.address, f"{archive.namespace}/{name_of(database)}"))
    return grouped(pairs)


def _started(backup: Object) -> str:
    return str(value_at(backup, "status.startedAt") or backup["metadata"]["creationTimestamp"])


def _is_elsewhere(backup: Object, archive: Archive) -> bool:
    """Whether a Backup was written under another path or server name. An endpoint may just have been renamed."""
    _, path, server_name = archive.address
    for field, current in (("destinationPath", path), ("serverName", server_name)):
        recorded = backup["status"].get(field)
        if recorded and not is_redacted([recorded, current]) and recorded.rstrip("/") != current:
            return True
    return False
