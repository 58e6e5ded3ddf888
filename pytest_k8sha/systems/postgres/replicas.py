"""The settings with which PostgreSQL's images follow a server, and get their passwords."""

from pytest_k8sha.checks.failover.replicas.model import ReplicaReader
from pytest_k8sha.checks.failover.replicas.servers import ServerSettings
from pytest_k8sha.systems.postgres.database import ENGINE

_VARIABLES = {
    "the replication user": (
        "POSTGRES_REPLICATION_PASSWORD",
        "POSTGRESQL_REPLICATION_PASSWORD",
        "PATRONI_REPLICATION_PASSWORD",
        "PGPASSWORD_STANDBY",
        "REPLICATION_PASSWORD",
    ),
    "the superuser": (
        "POSTGRES_POSTGRES_PASSWORD",
        "POSTGRESQL_POSTGRES_PASSWORD",
        "PATRONI_SUPERUSER_PASSWORD",
        "PGPASSWORD_SUPERUSER",
    ),
    "the initial user": ("POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"),
}
_SOURCE = (
    r"(?:pg_basebackup\b[^;|&]{0,300}?\s(?:-h\s*|--host[= ])"
    r"|primary_conninfo\b.{0,300}?\bhost="
    r"|standby_cluster:\s+host: )"
    r"""["']?([^\s"';]+)"""
)

REPLICA_READERS = [ReplicaReader(ENGINE.name, ServerSettings(ENGINE, _VARIABLES, _SOURCE).read)]
