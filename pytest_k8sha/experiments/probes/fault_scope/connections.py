"""Reads the TCP connections of a pod from the kernel's table (proc_net(5))."""

from __future__ import annotations

import ipaddress
import re
import struct
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.errors import K8shaError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

_LISTEN = "0A"
_ROW = re.compile(
    r"^ *\d+: \w+:(?P<port>\w{4}) (?P<peer>[0-9A-F]{8}|[0-9A-F]{32}):\w{4} (?P<state>\w\w) ",
    re.MULTILINE,
)


class Peers(NamedTuple):
    """The IP addresses that a pod is connected to, or was within the last minute."""

    servers: set[str]
    clients: set[str]


def peers_of(cluster: ConnectedCluster, pod: Object) -> Peers:
    """Returns no peers if the pod is simulated or gone, if its image has no ``cat``, or if exec is forbidden."""
    table = ""
    if not pod["spec"].get("hostNetwork"):  # its table is that of the whole node
        with suppress(K8shaError):
            table = cluster.execute(pod, ["cat", "/proc/net/tcp", "/proc/net/tcp6"]).stdout

    rows = list(_ROW.finditer(table))
    served_ports = {row["port"] for row in rows if row["state"] == _LISTEN}
    return Peers(
        servers={_address(row["peer"]) for row in rows if row["port"] not in served_ports},
        clients={_address(row["peer"]) for row in rows if row["port"] in served_ports},
    )


def _address(digits: str) -> str:
    """Decodes an address, which is printed as 32-bit words in the byte order of amd64 and arm64."""
    count = len(digits) // 8
    words = struct.unpack(f">{count}I", bytes.fromhex(digits))
    address = ipaddress.ip_address(struct.pack(f"<{count}I", *words))

    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        return str(address.ipv4_mapped)
    return str(address)
