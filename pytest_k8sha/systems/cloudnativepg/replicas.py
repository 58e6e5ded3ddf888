"""The replica clusters of CloudNativePG, and the Secrets with their passwords."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.replicas.model import DeclaredDatabase, PasswordRef, ReplicaReader
from pytest_k8sha.extension import name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_NAME = "CloudNativePG"
_SOURCE_FIELDS = (
    "connectionParameters.host",
    "barmanObjectStore.serverName",
    "plugin.parameters.serverName",
)
_CONSEQUENCE = (
    "logins with it fail now, and those with the primary's password may fail after a promotion"
)


def is_replica(database: Object) -> bool:
    """Whether a Cluster follows another. In a distributed topology, the primary has ``spec.replica`` too."""
    replica = value_at(database, "spec.replica")
    if not replica:
        return False
    if replica.get("enabled") is not None:
        return bool(replica["enabled"])
    return bool((replica.get("self") or name_of(database)) != replica.get("primary"))


def _read(objects: ClusterObjects) -> Iterator[DeclaredDatabase]:
    for database in objects.list("postgresql.cnpg.io", "Cluster"):
        external = _external_source(database)
        sources = [value_at(external, field) for field in ("name", *_SOURCE_FIELDS)]
        yield DeclaredDatabase(
            objects.cluster.name,
            _NAME,
            database,
            [replace(ref, is_read_by_operator=True) for ref in _passwords(database, external)],
            is_replica=is_replica(database),
            source=" ".join(filter(None, sources)),
            aliases=_aliases(database),
            system_id=value_at(database, "status.systemID") or "",
            consequence=_CONSEQUENCE,
        )


def _external_source(database: Object) -> Object:
    if not is_replica(database):
        return {}

    name = value_at(database, "spec.replica.source")
    externals = value_at(database, "spec.externalClusters") or ()
    return next((each for each in externals if each.get("name") == name), {"name": name})


def _aliases(database: Object) -> list[str]:
    names = [
        f"{name_of(database)}-rw",
        value_at(database, "spec.replica.self"),
        value_at(database, "spec.backup.barmanObjectStore.serverName"),
    ]
    for plugin in value_at(database, "spec.plugins") or ():
        names.append(value_at(plugin, "parameters.serverName"))
    return list(filter(None, names))


def _passwords(database: Object, external: Object) -> Iterator[PasswordRef]:
    spec = database.get("spec") or {}

    def declared_or_generated(user: str, secret: str | None, suffix: str) -> PasswordRef:
        name = secret or f"{name_of(database)}-{suffix}"
        return PasswordRef(f"the user {user}", name, is_optional=not secret)

    # The login with which a replica streams from its source.
    selector = external.get("password")
    if selector:
        user = value_at(external, "connectionParameters.user")
        yield PasswordRef(f"the user {user}", selector.get("name", ""), selector["key"])

    for role in value_at(spec, "managed.roles") or ():
        secret = value_at(role, "passwordSecret.name")
        if secret and role.get("ensure") != "absent":
            yield PasswordRef(f"the user {role['name']}", secret)

    bootstrap: Object = next(filter(None, (spec.get("bootstrap") or {}).values()), {})
    owner = bootstrap.get("owner") or bootstrap.get("database") or "app"
    yield declared_or_generated(owner, value_at(bootstrap, "secret.name"), "app")

    if spec.get("enableSuperuserAccess"):
        yield declared_or_generated("postgres", value_at(spec, "superuserSecret.name"), "superuser")


REPLICA_READERS = [ReplicaReader(_NAME, _read)]
