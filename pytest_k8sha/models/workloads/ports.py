"""What a pod spec shows about the ports on which its programs listen.

A program may listen on a port that its container does not declare. So a missing declaration proves nothing, and the
rules about ports also ask what the arguments, the variables and the probes say.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from pytest_k8sha.core.kubernetes.flags import command_line, parse_flags
from pytest_k8sha.core.kubernetes.ports import port_number
from pytest_k8sha.core.kubernetes.probes import PROBES

Container = Mapping[str, Any]

IMPLICIT_PORTS = frozenset(
    {4191, 8081, 8558, 9440, 9443, 9901, 9990, 10250, 10254, 13133, 15020, 15021, 15090}
)
"""The ports on which common frameworks and proxies serve health checks or webhooks without being told to."""

_SETTING = re.compile(
    r"((http|web|server|app)-)?((listen|bind)(-(addr|address|port))?|port)|http-addr(ess)?"
    r"|(?P<health>health(z|-probe|-check)?-((listen|bind)-)?(addr|address|port))"
)
# Matches "9000", ":9000", "0.0.0.0:9000" and "[::]:9000". Any other host may be one that the program calls.
_OWN_ADDRESS = re.compile(
    r"(?:(?:0\.0\.0\.0|\[::\]|(?P<loopback>127\.0\.0\.1|localhost))?:)?(?P<port>[1-9][0-9]{1,4})"
)


class ListenSetting(NamedTuple):
    """An option or a variable that tells a program where to listen."""

    name: str
    port: int
    is_loopback: bool
    is_for_health: bool


def listen_settings(container: Container) -> Iterator[ListenSetting]:
    """Yields the settings for a container's main port and for its health checks, such as ``--listen=:9000``."""
    for name, value in _settings(container):
        address = _OWN_ADDRESS.fullmatch(value)
        if not address:
            continue

        setting = _SETTING.fullmatch(re.sub("[._]", "-", name.lstrip("-").lower()))
        if setting:
            port = int(address["port"])
            yield ListenSetting(name, port, bool(address["loopback"]), bool(setting["health"]))


def _settings(container: Container) -> Iterator[tuple[str, str]]:
    for variable in container.get("env") or ():
        yield variable["name"], str(variable.get("value"))

    for flag in parse_flags(command_line(container)):
        yield flag.name, flag.value


def network_probes(container: Container) -> Iterator[tuple[str, str, Any]]:
    """Yields the name, the handler and the written port of each probe that connects to the pod's address."""
    for probe in PROBES:
        for kind in ("httpGet", "tcpSocket", "grpc"):
            handler = (container.get(probe) or {}).get(kind)
            if handler and handler.get("port") and not handler.get("host"):
                yield probe, kind, handler["port"]


def probed(containers: Iterable[Container]) -> set[int]:
    """Returns the numbers of the ports that probes connect to."""
    ports = set[int | None]()
    for container in containers:
        ports.update(port_number(container, port) for _, _, port in network_probes(container))

    # A probe can name a port that its container does not declare.
    return {port for port in ports if isinstance(port, int)}


def mentions(text: str, port: int) -> bool:
    """Whether a text has the number of a port."""
    return bool(re.search(rf"(?<![0-9]){port}(?![0-9])", text))
