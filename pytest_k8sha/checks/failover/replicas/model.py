"""What the objects of a database declare about its replication and its passwords."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects


@dataclass(frozen=True)
class PasswordRef:
    """Where the password of an account is, in the namespace of its database."""

    account: str
    """The same for a replica and its source."""
    secret: str
    """Empty if the password does not come from a Secret."""
    key: str = "password"
    is_optional: bool = False
    """Whether the key need not exist."""
    is_file: bool = False
    """Whether it is read from a file, whose final line break is not part of it."""
    is_read_by_operator: bool = False
    """Whether no pod template refers to it, so that no other check notices if it is missing."""
    is_local: bool = False
    """Whether a replica can have a password of its own here."""
    doubt: str = ""
    """Why another password may do no harm. A difference is then only a suggestion."""


@dataclass(frozen=True, eq=False)
class DeclaredDatabase:
    """``obj`` is the object of an operator, or a workload."""

    cluster: str
    family: str
    """The operator or the engine. Only databases of one family are compared."""
    obj: Object
    passwords: Sequence[PasswordRef]
    is_replica: bool = False
    source: str = ""
    """The hosts, paths and names that a replica follows. It may hold credentials, and is never shown."""
    aliases: Sequence[str] = ()
    """How a ``source`` may name this database, besides the name of its object."""
    system_id: str = ""
    """The same in all physical copies of a database; empty if unknown."""
    consequence: str = "a login with it fails, which stops the replication or the clients"
    """What happens if a replica's Secret has another password than its source."""

    @property
    def namespace(self) -> str:
        return str(self.obj["metadata"]["namespace"])

    @property
    def name(self) -> str:
        return str(self.obj["metadata"]["name"])

    def __str__(self) -> str:
        return f"{self.obj['kind']} {self.namespace}/{self.name} in {self.cluster}"


@dataclass(frozen=True)
class ReplicaReader:
    """Lists the databases of one operator or engine, whether or not they are replicas. It may raise `K8shaError`."""

    name: str
    read: Callable[[ClusterObjects], Iterable[DeclaredDatabase]]


REPLICA_READERS: ExtensionPoint[ReplicaReader] = ExtensionPoint(
    "DatabaseSystem.replica_readers", ReplicaReader
)
