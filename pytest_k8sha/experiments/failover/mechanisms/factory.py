"""Creates the mechanism that a plan describes, and implements the kinds ``object`` and ``dns``."""

from __future__ import annotations

import socket
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, RequestError, UsageError
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.experiments.failover.mechanisms.base import (
    MechanismFailed,
    Pointed,
    Status,
    SwitchRefused,
    status_of,
)
from pytest_k8sha.experiments.failover.mechanisms.commands import Ordered
from pytest_k8sha.experiments.failover.plan import Patched, Plan, Records, installed_kinds

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.mechanisms.base import Mechanism


def mechanism(
    plan: Plan, folder: Path, clusters: Mapping[str, ConnectedCluster] | None = None
) -> Mechanism:
    """Returns the mechanism of a plan in ``folder``. Of the built-in kinds, only ``object`` needs ``clusters``.

    Raises `UsageError` if something that the kind needs is missing.
    """
    config = plan.mechanism
    names = plan.names
    if config.object:
        if config.object.cluster not in (clusters or {}):
            problem = "patching the object needs access to its cluster, which was not given"
            remedy = f"--cluster {config.object.cluster}=context:…"
            raise UsageError(problem, value=config.object.cluster, remedy=remedy)
        return ObjectPatch(config.object, names, (clusters or {})[config.object.cluster])
    if config.dns:
        return DnsUpdate(config.dns, names, folder)
    if config.orders:
        return Ordered(config.orders, names, folder)

    [(name, settings)] = config.configured.items()
    return installed_kinds()[name].create(settings, plan, folder, clusters or {})


def example_service(
    clusters: Mapping[str, ConnectedCluster], folder: Path
) -> AbstractContextManager[Path]:
    """Runs the example service of the reference mechanism during a ``with`` block, and yields the path of its plan."""
    example = installed_kinds()["gate"].example
    assert example is not None  # noqa: S101 - the built-in system provides it
    return example(clusters, folder)


class ObjectPatch(Pointed):
    """Switches by patching a field of a Kubernetes object, from which a controller reads the active member."""

    def __init__(self, keys: Patched, names: list[str], cluster: ConnectedCluster) -> None:
        super().__init__(names)
        self._config = keys
        self._cluster = cluster
        self._values = {name: keys.values.get(name, name) for name in names}

    def status(self) -> Status:
        config = self._config
        try:
            obj = self._cluster.resource(config.api_version, config.kind).get(
                config.name, config.namespace
            )
        except RequestError as error:
            raise MechanismFailed(f"{config.kind} {config.name} cannot be read: {error}") from error

        field = str(value_at(obj, config.field))
        by_value = {value: name for name, value in self._values.items()}
        return status_of(
            by_value.get(field, field), self._names, f"{config.kind} {config.name}: {config.field}"
        )

    def switch(self, to: str) -> None:
        config = self._config
        patch: Any = self._values[to]
        for step in reversed(config.field.split(".")):
            patch = {step: patch}

        try:
            self._cluster.resource(config.api_version, config.kind).patch(
                config.name, patch, config.namespace
            )
        except ApiError as error:
            refused = 400 <= error.status < 500
            raise (SwitchRefused if refused else MechanismFailed)(str(error)) from error
        except RequestError as error:
            raise MechanismFailed(str(error)) from error


class DnsUpdate(Pointed):
    """A name points to the active member, and is changed by dynamic update (RFC 2136) on the zone's authoritative
    server. Users follow when the old address expires from their resolvers' caches, so the TTL is part of every outage.
    Requires dnspython."""

    def __init__(self, keys: Records, names: list[str], folder: Path) -> None:
        super().__init__(names)
        try:
            import dns.exception
            import dns.message
            import dns.name
            import dns.query
            import dns.rcode
            import dns.tsigkeyring
            import dns.update
        except ImportError as error:
            raise UsageError(
                "a mechanism of the kind dns needs dnspython", remedy="pip install dnspython"
            ) from error

        self._dns: Any = dns
        self._config = keys
        host, _, port = keys.server.rpartition(":")
        self._host = host.strip("[]")
        self._port = int(port)
        self._keyring: Any = None
        try:
            dns.name.from_text(f"{keys.name}.{keys.zone}")
            if keys.key and keys.secret:
                self._keyring = dns.tsigkeyring.from_text(
                    {keys.key: (folder / keys.secret).read_text().strip()}
                )
        except dns.exception.DNSException as error:
            raise UsageError(
                f"invalid DNS name ({error})", value=f"{keys.name}.{keys.zone}"
            ) from error
        except ValueError as error:
            raise UsageError(
                f"the secret of the key {keys.key} is not valid base64", value=str(keys.secret)
            ) from error

    def status(self) -> Status:
        name = f"{self._config.name}.{self._config.zone}".rstrip(".") + "."
        answer = self._send(self._dns.message.make_query(name, self._type(self._names[0])))
        addresses = {str(item) for records in answer.answer for item in records}
        members = [
            member for member, address in self._config.addresses.items() if address in addresses
        ]
        if len(members) == 1:
            answered = members[0]
        else:  # `status_of` rejects this text, and quotes it
            answered = ", ".join(sorted(addresses)) or "no address"
        return status_of(answered, self._names, f"the address of {name}")

    def switch(self, to: str) -> None:
        config = self._config
        change = self._dns.update.UpdateMessage(config.zone, keyring=self._keyring)
        change.replace(config.name, config.ttl, self._type(to), config.addresses[to])
        answer = self._send(change)
        if answer.rcode() != 0:
            rcode = self._dns.rcode.to_text(answer.rcode())
            raise SwitchRefused(f"the name server {config.server} rejected the update: {rcode}")

    def _type(self, member: str) -> str:
        return "AAAA" if ":" in self._config.addresses[member] else "A"

    def _send(self, message: Any) -> Any:
        try:
            with socket.create_connection((self._host, self._port), self._config.timeout) as link:
                link.settimeout(0.0)  # as dnspython wants it
                return self._dns.query.tcp(message, self._host, self._config.timeout, sock=link)
        except (OSError, EOFError, self._dns.exception.DNSException) as error:
            reason = f"{type(error).__name__}: {error}"
            raise MechanismFailed(
                f"the name server {self._config.server} gives no usable answer: {reason}"
            ) from error
