"""The settings with which the images of MySQL and MariaDB follow a server, and get their passwords."""

from pytest_k8sha.checks.failover.replicas.model import ReplicaReader
from pytest_k8sha.checks.failover.replicas.servers import ServerSettings
from pytest_k8sha.systems.mysql.database_engines import MYSQL

_ROOT = ("MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD")
_SETTINGS = ServerSettings(
    MYSQL,
    variables={
        "the replication user": ("MYSQL_REPLICATION_PASSWORD", "MARIADB_REPLICATION_PASSWORD"),
        "the user root": (*_ROOT, "MYSQL_MASTER_ROOT_PASSWORD", "MARIADB_MASTER_ROOT_PASSWORD"),
        "the initial user": ("MYSQL_PASSWORD", "MARIADB_PASSWORD"),
    },
    source_pattern=r"\b(?:MASTER|SOURCE)_HOST\s*=\s*'([^']+)'",
    local_variables=_ROOT,
)

REPLICA_READERS = [ReplicaReader(MYSQL.name, _SETTINGS.read)]
