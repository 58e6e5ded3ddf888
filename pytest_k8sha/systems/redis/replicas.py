"""The settings with which the images of Redis and Valkey follow a server, and get its password."""

from pytest_k8sha.checks.failover.replicas.model import ReplicaReader
from pytest_k8sha.checks.failover.replicas.servers import ServerSettings
from pytest_k8sha.systems.redis.database import DATABASE_ENGINES

_OWN = ("REDIS_PASSWORD", "VALKEY_PASSWORD")
"""A server's own password is configuration, which is not replicated."""
_VARIABLES = {"the default user": (*_OWN, "REDIS_MASTER_PASSWORD", "VALKEY_PRIMARY_PASSWORD")}
_SOURCE = r"\b(?:replicaof|slaveof)[ ;]+(\S+) +\d"

REPLICA_READERS = [
    ReplicaReader(engine.name, ServerSettings(engine, _VARIABLES, _SOURCE, _OWN).read)
    for engine in DATABASE_ENGINES
]
