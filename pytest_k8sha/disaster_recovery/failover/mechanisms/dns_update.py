"""DNS failover: a name points to the active member, and is changed by dynamic update (RFC 2136).

Users follow when the old address expires from their resolvers' caches, so the TTL is part of every outage.
"""

from __future__ import annotations

import socket
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.disaster_recovery.failover.mechanisms.base import (
    MechanismFailed,
    Pointed,
    Status,
    SwitchRefused,
    status_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.failover.plan import Records


class DnsUpdate(Pointed):
    """Queries and updates the zone's authoritative server. Requires dnspython."""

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
            raise UsageError("a mechanism of the kind dns needs dnspython", remedy="pip install dnspython") from error
        self._dns: Any = dns
        self._config = keys
        host, _, port = keys.server.rpartition(":")
        self._host, self._port = host.strip("[]"), int(port)
        self._keyring: Any = None
        try:
            dns.name.from_text(f"{keys.name}.{keys.zone}")
            if keys.key and keys.secret:
                self._keyring = dns.tsigkeyring.from_text({keys.key: (folder / keys.secret).read_text().strip()})
        except dns.exception.DNSException as error:
            raise UsageError(f"invalid DNS name ({error})", value=f"{keys.name}.{keys.zone}") from error
        except ValueError as error:
            raise UsageError(f"the secret of the key {keys.key} is not valid base64", value=str(keys.secret)) from error

    def status(self) -> Status:
        name = f"{self._config.name}.{self._config.zone}".rstrip(".") + "."
        answer = self._send(self._dns.message.make_query(name, self._type(self._names[0])))
        addresses = {str(item) for records in answer.answer for item in records}
        members = [member for member, address in self._config.addresses.items() if address in addresses]
        answered = members[0] if len(members) == 1 else ", ".join(sorted(addresses)) or "no address"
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
            raise MechanismFailed(f"the name server {self._config.server} gives no usable answer: {reason}") from error
