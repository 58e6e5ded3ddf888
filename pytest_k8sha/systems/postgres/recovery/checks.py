"""The check that recovers the PostgreSQL backups of the restore plan."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import RESTORE
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.experiments.backups import real_restores
from pytest_k8sha.extension import Cause, check

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.extension import ConnectedCluster, Judge

_TITLES = {
    "wrong-server-name": "The backups of {object} are not under the configured server name",
    "no-base-backup": "The store has no base backup of {object}",
    "base-backup-damaged": "The base backup of {object} is damaged",
    "wal-missing": "The WAL archive of {object} has a gap",
    "wal-damaged": "The WAL archive of {object} has a damaged segment",
    "timeline-diverged": "The WAL archive of {object} has a diverged timeline",
    "archiving-stopped": "WAL archiving of {object} has stopped",
    "target-not-reached": "{object} cannot be recovered to the target time",
    "data-corrupt": "The recovered data of {object} is corrupt",
    "query-failed": "The recovered data of {object} fails the query of the restore plan",
    "recovery-too-slow": "The recovery of {object} takes longer than the RTO",
}


@check(
    "RST-PGR-001",
    "Each PostgreSQL backup recovers from its base backup and WAL",
    severity="critical",
    impact="observe",
    why="A base backup that completed is useless if its WAL cannot be replayed, and only a recovery shows that.",
    remedy="Repair WAL archiving, and take a new base backup.",
    controls=RESTORE,
    reads=[
        "clusters.postgresql.cnpg.io",
        "objectstores.barmancloud.cnpg.io",
        "postgresclusters.postgres-operator.crunchydata.com",
    ],
    causes=[
        Cause("postgres-not-recovered", "loss", "The backup of {object} cannot be recovered"),
        *(Cause(f"postgres-{code}", "loss", title, code=code) for code, title in _TITLES.items()),
    ],
)
def check_recovery(cluster: ConnectedCluster, restore_plan: Plan, judge: Judge) -> None:
    """For each backup under `postgres` in the restore plan, barman-cloud or pgBackRest restores the
    newest base backup on this machine. PostgreSQL must then replay the archive to its end, or to
    `target_time`. The data must pass `pg_amcheck`, the plan's `query` and, if it has data checksums,
    `pg_checksums`. Barman ignores the CRC of a gzip backup, so that is downloaded a second time. If
    neither the backup's files nor the database have checksums, as in an uncompressed backup of
    Barman, a changed value would go unnoticed, so the result is inconclusive.

    The backup must have the system identifier that a CloudNativePG Cluster or Crunchy's
    PostgresCluster reports. With `target_time`, another identifier is inconclusive, because a major
    upgrade changes it. If none is reported, only `query` shows that a store in the plan belongs to
    `source`. The result is then inconclusive without it, or if it is true in an empty database too.

    The RPO is the age of the last recovered commit, or of the base backup if that is newer. Above
    `max_age`, the result is inconclusive, because an idle database archives nothing. It fails with
    `never_idle: true`. It also fails if CloudNativePG reports that archiving fails, or if the archive
    ends inside the base backup. The time until the server accepts connections must meet the RTO.

    The server does not use the configuration in the backup. It has no credentials, TCP port,
    archiving or background workers, and `dblink` and `postgres_fdw` cannot connect. Under root it
    runs as `nobody`, who must be able to enter `workdir`. This is no sandbox: recover only backups
    that you trust.

    A backup is not evaluated without the programs of its major version (14 or newer), or if Barman's
    store is not S3, or k8sha's Python environment lacks boto3 for it. The check then does not pass.
    The result is inconclusive if the store returns an error, an index needs an
    extension or a sort order that this machine lacks, or the WAL creates a tablespace, which cannot
    be relocated. That is also so if the backup does not fit into `workdir`. Older versions of Barman
    do not record the unpacked size, so a recovery also stops when 256 MiB are left.

    To name Barman's store yourself, set `destinationPath`, `serverName` or `endpointURL` under
    `barman`.
    """
    if restore_plan.postgres is None:
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            "no restore plan names a backup of PostgreSQL",
            remedy="postgres: {workdir: FOLDER, backups: […]}",
        )

    # Most runs have no such plan, and need not import this.
    from pytest_k8sha.systems.postgres.recovery.verdicts import backups_of

    for backup in backups_of(restore_plan):
        result = backup.recover(cluster, lambda: None)
        judge.require(backup.name)
        judge.add(result.findings)
        real_restores.record(judge, [result.restore])

        if result.restore.duration is not None:
            judge.measure(f"{backup.name}: recovery time", result.restore.duration, "s")
        if result.restore.rpo is not None:
            judge.measure(f"{backup.name}: age of the recovered data", result.restore.rpo, "s")


CHECKS = [check_recovery]
