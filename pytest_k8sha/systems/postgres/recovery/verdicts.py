"""Runs the recovery of a backup in the restore plan, and turns its result into findings."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import format_duration, text_of
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    FileProblems,
    Inconclusive,
    NotEvaluated,
    RequestError,
    UsageError,
)
from pytest_k8sha.core.finding import Finding, Subject
from pytest_k8sha.core.kubernetes.timestamps import format_timestamp
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.backups.real_restores import RealRestore
from pytest_k8sha.systems.cloudnativepg.recovery_source import SourceCluster
from pytest_k8sha.systems.postgres.recovery import crunchy
from pytest_k8sha.systems.postgres.recovery.archive import Defect, DefectiveBackup
from pytest_k8sha.systems.postgres.recovery.plan import BarmanPlan, PostgresBackupPlan
from pytest_k8sha.systems.postgres.recovery.procedure import PostgresRecovery

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.extension import ConnectedCluster

_MAX_CLOCK_SKEW = 300.0
_UNIDENTIFIED = (
    "it may be the backup of another database, because the system identifier of `source` is unknown; "
    "remedy: set `query` in the restore plan to a query that reads a table which only this database has"
)
_UNVERIFIED = (
    "the integrity of its data is unknown, because neither the database nor the files of the backup have checksums; "
    "remedy: compress base backups with gzip, or enable data checksums, and take a new base backup"
)
_NEW_BACKUP = "take a new full base backup now"
_REMEDIES = {
    Defect.WRONG_SERVER: "use the path, and the server name or stanza, that the database archives to, "
    "in the restore plan and in your recovery manifests",
    Defect.NO_BASE_BACKUP: "take a base backup now, and schedule regular ones",
    Defect.BASE_BACKUP_DAMAGED: f"{_NEW_BACKUP}, and find out what changed the files in the store",
    Defect.WAL_MISSING: f"{_NEW_BACKUP}, and check that no lifecycle rule or job deletes WAL files",
    Defect.WAL_DAMAGED: f"{_NEW_BACKUP}, and check that only this database writes to the archive",
    Defect.TIMELINE_DIVERGED: "give each database its own empty server name or stanza, and take a base backup there. "
    "Then use it in the restore plan and in your recovery manifests, and keep the old archive",
    Defect.ARCHIVING_STOPPED: "correct the archiving error in the primary's log, and set archive_timeout "
    f"below the RPO. Then {_NEW_BACKUP}, because WAL may have been lost",
    Defect.TARGET_NOT_REACHED: "choose a time between the end of a base backup and the last archived commit, "
    "or recover without a target time",
    Defect.DATA_CORRUPT: "keep the older backups, and run `pg_amcheck --all --install-missing` on the primary, "
    f"which creates the extension amcheck; if the data is intact, {_NEW_BACKUP}",
    Defect.QUERY_FAILED: "run the query on the primary; if it is true there, check that this is that database's "
    "backup. Otherwise, correct the query in the restore plan, or find out whether the primary has lost data",
}


@dataclass(frozen=True)
class PhysicalRecoveryResult:
    """The findings of one recovery, and its entry for the table of recovery points."""

    findings: list[Finding]
    restore: RealRestore


@dataclass(frozen=True)
class PostgresBackup:
    """A backup in the restore plan that can be recovered on this machine."""

    plan: PostgresBackupPlan
    workdir: Path
    rto: float

    @property
    def name(self) -> str:
        return self.plan.name

    @property
    def needs_cluster(self) -> bool:
        return self.plan.needs_cluster

    def recover(
        self, cluster: ConnectedCluster | None, check_abort: Callable[[], None]
    ) -> PhysicalRecoveryResult:
        """Recovers and checks the data, and removes it. ``check_abort`` stops that by raising `Inconclusive`."""
        recovery = PostgresRecovery(self.plan)
        findings: list[Finding] = []
        try:
            source = self._read_source(cluster, findings)
            if source:
                recovery = self._recovery_from(source)
            else:
                recovery = PostgresRecovery(self.plan, self._crunchy_system_id(cluster, findings))
            recovery.run(self.workdir, check_abort)
        except DefectiveBackup as error:
            outcome = self._failed(error.defect, str(error), error.advice)
        except NotEvaluated as error:
            outcome = Finding.skipped(self._subject(), str(error))
        except (Inconclusive, EnvironmentFailure, FileProblems, RequestError) as error:
            outcome = Finding.inconclusive(self._subject(), str(error))
        else:
            outcome = self._judge_recovered(recovery, source)
            if outcome.is_passed and self._may_be_another_database(recovery):
                outcome = Finding.inconclusive(self._subject(), f"{outcome.seen}; {_UNIDENTIFIED}")
            if outcome.is_passed and not (recovery.has_checksums or recovery.has_file_checksums):
                outcome = Finding.inconclusive(self._subject(), f"{_UNVERIFIED}; {outcome.seen}")
            findings += self._judge_duration_and_pages(recovery)

        restore = RealRestore(
            cluster=cluster.name if cluster else "",
            data=self.plan.ref,
            verdict=Verdict.INCONCLUSIVE
            if outcome.verdict is Verdict.NOT_EVALUATED
            else outcome.verdict,
            method="pgBackRest" if self.plan.pgbackrest else "Barman",
            backup=recovery.backup,
            reason="" if outcome.is_passed else outcome.seen,
            recovered_to=recovery.recovered_to,
            rpo=recovery.rpo,
            duration=recovery.duration,
        )
        return PhysicalRecoveryResult([outcome, *findings], restore)

    def _read_source(
        self, cluster: ConnectedCluster | None, findings: list[Finding]
    ) -> SourceCluster | None:
        """Returns the CloudNativePG Cluster. If the plan has the store, the recovery also works after its loss."""
        if cluster is None or self.plan.ref.kind != "Cluster":
            return None

        try:
            return SourceCluster.read(cluster, self.plan.ref)
        except (Inconclusive, NotEvaluated, RequestError) as error:
            if self.needs_cluster:
                raise
            reason = f"the backup was not compared with the Cluster's status: {error}"
            findings.append(Finding.skipped(self._subject("source"), reason))
            return None

    def _crunchy_system_id(self, cluster: ConnectedCluster | None, findings: list[Finding]) -> str:
        """Every PostgresCluster has the stanza `db`, so only the identifier shows that a repository is its own."""
        if cluster is None or self.plan.ref.kind != crunchy.KIND:
            return ""

        try:
            return crunchy.system_id_of(cluster, self.plan.ref)
        except (Inconclusive, NotEvaluated, RequestError) as error:
            reason = f"the backup was not compared with the database's identifier: {error}"
            findings.append(Finding.skipped(self._subject("source"), reason))
            return ""

    def _recovery_from(self, source: SourceCluster) -> PostgresRecovery:
        plan = self.plan
        if plan.needs_cluster:
            plan = plan.model_copy(update={"barman": source.complete(plan.barman or BarmanPlan())})

        return PostgresRecovery(plan, source.system_id)

    def _may_be_another_database(self, recovery: PostgresRecovery) -> bool:
        """Whether only the plan says that the recovered backup is that of `source`."""
        is_identified_by_query = self.plan.query and not recovery.is_query_always_true
        if self.plan.source is None or recovery.system_id or is_identified_by_query:
            return False

        barman = self.plan.barman or BarmanPlan()
        return bool(self.plan.pgbackrest or barman.destination_path or barman.server_name)

    def _judge_recovered(self, recovery: PostgresRecovery, source: SourceCluster | None) -> Finding:
        """The data is intact, so only its age can fail."""
        recovered_to = recovery.recovered_to or 0.0
        point = format_timestamp(datetime.fromtimestamp(recovered_to, UTC))
        seen = (
            f"base backup {recovery.backup} was recovered to {point} in {format_duration(recovery.duration)}, "
            f"and checked with {', '.join(recovery.checked_by)}"
        )
        if recovery.rpo is None:
            return Finding.passed(
                self._subject(), f"{seen}; a target time does not measure the RPO"
            )

        if source and source.archiving_fails:
            return self._failed(
                Defect.ARCHIVING_STOPPED, f"the Cluster reports that WAL archiving fails; {seen}"
            )
        if recovered_to > recovery.listed_at + _MAX_CLOCK_SKEW:
            reason = f"the RPO is unknown, because the database's clock is ahead of this machine's; {seen}"
            return Finding.inconclusive(self._subject(), reason)

        age = format_duration(recovery.rpo)
        if recovery.rpo <= self.plan.max_age:
            return Finding.passed(self._subject(), f"{seen}; the RPO is at most {age}")

        too_old = f"the newest data in the archive is {age} old, and the limit is {text_of(self.plan.max_age)}"
        if self.plan.never_idle:
            return self._failed(Defect.ARCHIVING_STOPPED, f"{too_old}; {seen}")

        return Finding.inconclusive(
            self._subject(),
            f"{too_old}: either archiving has stopped, or the database is idle; {seen}; "
            "remedy: set `never_idle: true` if the database has regular writes, and otherwise raise `max_age`",
        )

    def _judge_duration_and_pages(self, recovery: PostgresRecovery) -> Iterator[Finding]:
        if recovery.duration and recovery.duration > self.rto:
            yield Finding.failed(
                self._subject("duration"),
                f"the recovery took {format_duration(recovery.duration)}, and the RTO is {text_of(self.rto)}",
                code="recovery-too-slow",
                remedy="take base backups more often, so that less WAL is replayed, or recover closer to the store",
            )

        if not recovery.has_checksums:
            reason = "the database has no data checksums, so a page that was damaged before the backup may go unnoticed"
            yield Finding.skipped(self._subject("data integrity"), reason)

    def _failed(self, defect: Defect, seen: str, advice: str = "") -> Finding:
        remedy = f"{_REMEDIES[defect]}. {advice}" if advice else _REMEDIES[defect]
        return Finding.failed(self._subject(), seen, code=str(defect), remedy=remedy)

    def _subject(self, aspect: str = "") -> Subject:
        return Subject(f"{self.name}: {aspect}" if aspect else self.name, about=self.plan.ref)


def backups_of(plan: Plan) -> list[PostgresBackup]:
    """Returns the backups in the section ``postgres`` of a restore plan."""
    section = plan.postgres
    if section is None:
        return []
    return [
        PostgresBackup(backup, section.workdir, plan.objectives.rto) for backup in section.backups
    ]


def find_backup(plan: Plan, name: str) -> PostgresBackup:
    """Returns the backup with this name. Raises `UsageError`."""
    backups = {backup.name: backup for backup in backups_of(plan)}
    if name not in backups:
        raise UsageError("the restore plan has no such backup", value=name, allowed=backups)
    return backups[name]
