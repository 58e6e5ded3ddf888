"""The section ``postgres`` of the restore plan."""

from pathlib import Path
from typing import Self

from pydantic import AwareDatetime, Field, model_validator

from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.plan_file import PlanModel, Seconds
from pytest_k8sha.experiments.backups.plan import RestorePlanSection

_API_VERSIONS = {
    "Cluster": "postgresql.cnpg.io/v1",
    "Deployment": "apps/v1",
    "StatefulSet": "apps/v1",
}


class BarmanPlan(PlanModel):
    """An S3 store of barman-cloud. What is not set is taken from the CloudNativePG Cluster in `source`."""

    destination_path: str = Field(
        default="", alias="destinationPath", description="such as s3://BUCKET/FOLDER"
    )
    server_name: str = Field(
        default="", alias="serverName", description="the server's folder below `destinationPath`"
    )
    endpoint_url: str = Field(
        default="", alias="endpointURL", description="the URL of the S3 service; empty: AWS"
    )

    @property
    def is_complete(self) -> bool:
        return bool(self.destination_path and self.server_name)


class PgBackRestPlan(PlanModel):
    """A repository of pgBackRest."""

    stanza: str = Field(min_length=1, description="the name of the stanza")
    config: Path = Field(
        description="pgbackrest.conf, or a folder of *.conf files; only the repository's options are used, "
        "and variables such as PGBACKREST_REPO1_S3_KEY override them"
    )
    repo: int = Field(default=1, ge=1, description="the number of the repository")


class SourceDatabase(PlanModel):
    """The database that was backed up: its operator's object, or else its workload."""

    kind: str = Field(default="Cluster", description="Cluster is that of CloudNativePG")
    namespace: str = Field(min_length=1)
    name: str = Field(min_length=1)

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef(self.kind, self.name, self.namespace, _API_VERSIONS.get(self.kind, ""))


class PostgresBackupPlan(PlanModel):
    """The base backups and the WAL archive of one PostgreSQL server."""

    name: str = Field(min_length=1, description="its name in reports and drills")
    source: SourceDatabase | None = Field(
        default=None, description="the database in the cluster, for the table of recovery points"
    )
    barman: BarmanPlan | None = None
    pgbackrest: PgBackRestPlan | None = None
    target_time: AwareDatetime | None = Field(
        default=None,
        description="the time to recover to, such as 2026-12-17T02:00:00Z; default: the end of the archive",
    )
    max_age: Seconds = Field(
        default=3600.0, description="the maximum age of the recovered point in time"
    )
    never_idle: bool = Field(
        default=False,
        description="the database commits a write within every `max_age`, so older data means that archiving stopped",
    )
    query: str = Field(default="", description="an SQL query that must return true")
    database: str = Field(default="postgres", description="the database in which `query` runs")
    superuser: str = Field(default="postgres", description="a superuser of the backed-up server")
    preload: list[str] = Field(
        default_factory=list,
        description="libraries that the data needs in shared_preload_libraries; their workers do not start",
    )
    bindir: Path | None = Field(
        default=None,
        description="the folder with PostgreSQL's programs; default: that of the backup's major version",
    )
    takes: Seconds = Field(
        default=4 * 3600.0, gt=0, description="the timeout for the recovery and its checks"
    )

    @model_validator(mode="after")
    def _one_store(self) -> Self:
        if self.barman and self.pgbackrest:
            raise ValueError("set either `barman` or `pgbackrest`, not both")
        if self.needs_cluster and not (self.source and self.source.kind == "Cluster"):
            raise ValueError(
                "set `pgbackrest`, or `barman` with `destinationPath` and `serverName`, "
                "or name a CloudNativePG Cluster in `source`"
            )
        return self

    @property
    def needs_cluster(self) -> bool:
        """Whether the store is taken from a CloudNativePG Cluster."""
        return not self.pgbackrest and not (self.barman and self.barman.is_complete)

    @property
    def ref(self) -> ObjectRef:
        return self.source.ref if self.source else ObjectRef.for_name(self.name)


class PostgresPlan(PlanModel):
    """Physical backups of PostgreSQL, which are recovered on this machine."""

    workdir: Path = Field(
        description="an existing folder in which the databases may be unpacked, unencrypted"
    )
    backups: list[PostgresBackupPlan] = Field(min_length=1)

    @model_validator(mode="after")
    def _unique_names(self) -> Self:
        names = [backup.name for backup in self.backups]
        if len(set(names)) < len(names):
            raise ValueError("each backup needs a different `name`")
        return self


RESTORE_PLAN_SECTIONS = [
    RestorePlanSection("postgres", PostgresPlan, "base backups and WAL archives of PostgreSQL")
]
