"""Compares the passwords of a replica and its clients with those of its source. No finding has a value."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import TYPE_CHECKING
from urllib.parse import unquote_to_bytes

from pytest_k8sha.checks.failover.replicas.servers import password_refs
from pytest_k8sha.core.errors import ApiError, NotEvaluated, RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.replicas.model import DeclaredDatabase, PasswordRef
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

_CLIENT_VARIABLE = re.compile(
    r"(\w+_)?(DB|DATABASE|DATASOURCE|PG|POSTGRES|POSTGRESQL|MYSQL|MARIADB)_*(PASS(WORD)?|PWD|URL|URI|DSN)"
)
_URL_PASSWORD = re.compile(rb"[\w+:]+://[^:/@]*:([^/]*)@")


class SecretValues:
    """Gets each Secret once, by its name."""

    def __init__(self, clusters: Mapping[str, ConnectedCluster]) -> None:
        self._clusters = clusters
        self._data = cache(self._read)

    def value(self, database: DeclaredDatabase, ref: PasswordRef) -> bytes | None:
        """Returns None for a missing Secret or key. Raises `NotEvaluated` or `RequestError` if it is unknown."""
        if not ref.secret:
            raise NotEvaluated(f"in {database.cluster}, it does not come directly from a Secret")

        encoded = self._data(database.cluster, database.namespace, ref.secret).get(ref.key)
        if encoded is None:
            return None

        value = base64.b64decode(encoded)
        return value.rstrip(b"\n") if ref.is_file else value

    def _read(self, cluster: str, namespace: str, name: str) -> Mapping[str, str]:
        with ApiError.suppress(403):
            secret = self._clusters[cluster].resource("v1", "Secret").find(name, namespace)
            return value_at(secret, "data") or {}
        raise NotEvaluated(f"the login may not get Secret {namespace}/{name} in {cluster}")


@dataclass
class PasswordComparison:
    """Compares one replica with its source. With a ``doubt``, all differences are suggestions."""

    secrets: SecretValues
    replica: DeclaredDatabase
    source: DeclaredDatabase
    doubt: str = ""

    def of_accounts(self) -> Iterator[Finding]:
        everywhere = (*self.replica.passwords, *self.source.passwords)
        for account in dict.fromkeys(ref.account for ref in everywhere if not ref.is_local):
            try:
                yield from self._of_account(account)
            except (NotEvaluated, RequestError) as error:
                yield self._unknown(f"{account} of {self.replica}", error)

    def of_client(self, in_primary: Object, in_standby: Object) -> Iterator[Finding]:
        """Compares a workload in the namespace of the database that has its own copy of a password."""
        pod = pod_spec_of(in_standby)
        entries = [entry for each in all_containers(pod) for entry in each.get("env") or ()]
        names = {entry["name"] for entry in entries if value_at(entry, "valueFrom.secretKeyRef")}
        compared = {(ref.secret, ref.key) for ref in self.replica.passwords}

        for variable in sorted(filter(_CLIENT_VARIABLE.fullmatch, names)):
            ref = next(password_refs(pod, variable, variable))
            original = next(password_refs(pod_spec_of(in_primary), variable, variable), None)
            if original is None or (ref.secret, ref.key) in compared:
                continue

            client = f"{in_standby['kind']} {name_of(in_standby)}"
            subject = f"{variable} of {client}, a client of {self.replica}"
            try:
                yield from self._of_variable(subject, client, ref, original)
            except (NotEvaluated, RequestError) as error:
                yield self._unknown(subject, error)

    def _of_account(self, account: str) -> Iterator[Finding]:
        replicated = [ref for ref in self.replica.passwords if not ref.is_local]
        refs = self._in_use(self.replica, replicated, account)
        originals = self._in_use(self.source, self.source.passwords, account)
        if bool(refs) != bool(originals):
            raise NotEvaluated(
                f"its Secret was found only for {self.replica if refs else self.source}"
            )

        for ref in refs:
            yield from self._of_password(ref, originals[0])

    def _of_password(self, ref: PasswordRef, original: PasswordRef) -> Iterator[Finding]:
        subject = f"{ref.account} of {self.replica} (Secret {ref.secret})"
        expected = self.secrets.value(self.source, original)
        if expected is None:
            raise NotEvaluated(f"{_place(self.source, original)} does not exist")

        users = {self._user(self.replica, ref), self._user(self.source, original)} - {None}
        if len(users) > 1:
            raise NotEvaluated(f"Secret {ref.secret} names another user than {self.source} has")

        actual = self.secrets.value(self.replica, ref)
        if actual == expected:
            yield Finding.passed(subject, f"as for {self.source}", about=self.replica.obj)
        elif actual is None and not ref.is_read_by_operator:
            # The checks of workloads report that its pods cannot start.
            raise NotEvaluated(f"{_place(self.replica, ref)} does not exist")
        elif actual is None:
            seen = f"does not exist, but {self.source} has this account"
            yield self._failed(subject, "missing-login", ref, original, seen)
        else:
            seen = f"differs from that of {self.source}, so {self.replica.consequence}"
            yield self._failed(subject, "different-login", ref, original, seen)

    def _of_variable(
        self, subject: str, client: str, ref: PasswordRef, original: PasswordRef
    ) -> Iterator[Finding]:
        # Only an equal password shows that the variable is for this database.
        valid = self._all_values(self.source)
        if _password_in(self.secrets.value(self.source, original)) not in valid:
            return

        actual = _password_in(self.secrets.value(self.replica, ref))
        if actual in valid:
            yield Finding.passed(subject, f"as for {self.source}", about=self.replica.obj)
        elif actual is not None:  # the checks of workloads report a missing Secret
            seen = f"has none of the passwords of {self.source}, with which {client} logs in there"
            yield self._failed(subject, "different-login", ref, original, seen)

    def _in_use(
        self, database: DeclaredDatabase, refs: Sequence[PasswordRef], account: str
    ) -> list[PasswordRef]:
        """Returns the required passwords of an account, or else the first optional one that exists."""
        own = [ref for ref in refs if ref.account == account]
        required = {(ref.secret, ref.key): ref for ref in own if not ref.is_optional}
        if required:
            return list(required.values())

        for ref in own:
            if self.secrets.value(database, ref) is not None:
                return [ref]
        return []

    def _user(self, database: DeclaredDatabase, ref: PasswordRef) -> bytes | None:
        if ref.key != "password":
            return None
        return self.secrets.value(database, replace(ref, key="username"))

    def _all_values(self, database: DeclaredDatabase) -> set[bytes]:
        values = (self.secrets.value(database, ref) for ref in database.passwords if ref.secret)
        return set(filter(None, values))

    def _unknown(self, subject: str, error: Exception) -> Finding:
        create = Finding.skipped if isinstance(error, NotEvaluated) else Finding.inconclusive
        return create(subject, f"it was not compared: {error}", about=self.replica.obj)

    def _failed(
        self, subject: str, code: str, ref: PasswordRef, original: PasswordRef, seen: str
    ) -> Finding:
        place = _place(self.replica, ref)
        seen = f"{place} {seen}"
        remedy = (
            f"copy the password from {_place(self.source, original)} to {place}, or to what generates that Secret; "
            f"then restart the pods in {self.replica.cluster} that read it"
        )
        if code == "missing-login":
            # The operator also reads the name of the user.
            remedy += ". A new Secret also needs the type and the key username of the original"
        if self.doubt:
            # The password of an independent database must stay as it is.
            remedy = f"only if it gets its data from {self.source}: {remedy}"

        doubt = self.doubt or ref.doubt
        return Finding.failed(
            subject,
            f"{seen}; however, {doubt}" if doubt else seen,
            code=code,
            remedy=remedy,
            about=self.replica.obj,
            related=[ObjectRef("Secret", ref.secret, self.replica.namespace, "v1")],
            suggestion=bool(doubt),
        )


def _place(database: DeclaredDatabase, ref: PasswordRef) -> str:
    return f"the key {ref.key} of Secret {database.namespace}/{ref.secret} in {database.cluster}"


def _password_in(value: bytes | None) -> bytes | None:
    """Returns the password of a connection URL, whose host differs between clusters, and any other value as it is."""
    url = _URL_PASSWORD.match(value or b"")
    return unquote_to_bytes(url[1]) if url else value
