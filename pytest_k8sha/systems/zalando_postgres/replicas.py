"""The standby clusters of Zalando's operator, and the Secrets with their passwords."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.replicas.model import DeclaredDatabase, PasswordRef, ReplicaReader
from pytest_k8sha.checks.failover.replicas.servers import password_refs
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.extension import name_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_NAME = "Zalando's operator"
_SYSTEM_USERS = {"standby": "PGPASSWORD_STANDBY", "postgres": "PGPASSWORD_SUPERUSER"}
_ARCHIVE_VARIABLE = re.compile(r"STANDBY_WALE_\w+_PREFIX")


def _read(objects: ClusterObjects) -> Iterator[DeclaredDatabase]:
    for database in objects.list("acid.zalan.do", "postgresql"):
        spec = database.get("spec") or {}
        standby = spec.get("standby") or {}
        sources = [str(value) for value in standby.values()]
        for entry in spec.get("env") or ():
            if _ARCHIVE_VARIABLE.fullmatch(entry["name"]) and entry.get("value"):
                sources.append(entry["value"])

        passwords = list(_passwords(database, _pod_spec(objects, database)))
        if spec.get("numberOfInstances") == 1 and not standby.get("standby_host"):
            doubt = "one instance replays an archive without a login, and its promotion resets the passwords"
            passwords = [replace(ref, doubt=doubt) for ref in passwords]

        yield DeclaredDatabase(
            objects.cluster.name,
            _NAME,
            database,
            passwords,
            is_replica=bool(sources),
            source=" ".join(sources),
            aliases=[f"{name_of(database)}-repl"],
        )


def _pod_spec(objects: ClusterObjects, database: Object) -> Object:
    place = (database["metadata"]["namespace"], name_of(database))
    for workload in objects.list("apps", "StatefulSet"):
        if (workload["metadata"]["namespace"], name_of(workload)) == place:
            return pod_spec_of(workload)
    return {}


def _passwords(database: Object, pod: Object) -> Iterator[PasswordRef]:
    # The names of the Secrets are a setting of the operator, which the pods reveal.
    suffix = f".{name_of(database)}.credentials.postgresql.acid.zalan.do"
    for user, variable in _SYSTEM_USERS.items():
        for ref in password_refs(pod, variable, f"the user {user}"):
            if ref.secret.startswith(f"{user}."):
                suffix = ref.secret.removeprefix(user)
            yield ref

    for user in (*_SYSTEM_USERS, *((database.get("spec") or {}).get("users") or ())):
        secret = user.replace("_", "-") + suffix
        yield PasswordRef(f"the user {user}", secret, is_optional=True)


REPLICA_READERS = [ReplicaReader(_NAME, _read)]
