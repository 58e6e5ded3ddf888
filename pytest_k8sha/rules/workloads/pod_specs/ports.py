"""What a pod spec shows about the ports on which its programs listen.

A program may listen on a port that its container does not declare. So a missing declaration proves nothing, and the
rules about ports also ask what the arguments, the variables and the probes say.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

Container = Mapping[str, Any]

PROBES = ("startupProbe", "livenessProbe", "readinessProbe")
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

    arguments = command_line(container)
    for argument, following in zip(arguments, [*arguments[1:], ""], strict=False):
        if argument.startswith("-"):
            name, has_value, value = argument.partition("=")
            yield name, value if has_value else following


def command_line(container: Container) -> list[str]:
    return [*(container.get("command") or ()), *(container.get("args") or ())]


def declared(containers: Iterable[Container]) -> set[int]:
    """Returns the numbers of the ports that containers declare."""
    numbers = set[int]()
    for container in containers:
        numbers.update(port.get("containerPort") for port in container.get("ports") or ())
    return numbers


def numbers_by_name(containers: Iterable[Container]) -> dict[Any, int]:
    """Returns the named ports. Of two with one name, the first counts, as for a Service."""
    numbers: dict[Any, int] = {}
    for container in containers:
        for port in container.get("ports") or ():
            if port.get("name"):
                numbers.setdefault(port["name"], port.get("containerPort"))
    return numbers


def network_probes(container: Container) -> Iterator[tuple[str, str, Any]]:
    """Yields the name, the handler and the written port of each probe that connects to the pod's address."""
    for probe in PROBES:
        for kind in ("httpGet", "tcpSocket", "grpc"):
            handler = (container.get(probe) or {}).get(kind)
            if handler and handler.get("port") and not handler.get("host"):
                yield probe, kind, handler["port"]


def probed(containers: Iterable[Container]) -> set[int]:
    """Returns the numbers of the ports that probes connect to."""
    ports = set[int | str]()
    for container in containers:
        names = numbers_by_name([container])
        ports.update(names.get(port, port) for _, _, port in network_probes(container))

    # A probe can name a port that its container does not declare.
    return {port for port in ports if isinstance(port, int)}


def target_of(service_port: Mapping[str, Any]) -> Any:
    """Returns the number or name of the pods' port behind a port of a Service."""
    return service_port.get("targetPort") or service_port.get("port")


def mentions(text: str, port: int) -> bool:
    """Whether a text has the number of a port."""
    return bool(re.search(rf"(?<![0-9]){port}(?![0-9])", text))
