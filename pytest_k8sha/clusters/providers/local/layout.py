"""Where the files of one cluster lie below its folder, and which program listens where."""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.network import api_only

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import EtcdAccess

ETCD_SOCKET = "etcd:1"
"""A socket in the private working folder of the programs. Requests cost much more CPU on etcd's TLS port."""


@dataclass(frozen=True)
class ControlPlaneMember:
    """One control-plane member: its ports on 127.0.0.1 and the address that it advertises."""

    index: int
    api: int
    etcd_client: int
    etcd_peer: int
    controller_manager: int
    scheduler: int
    peer_proxy: int = 0
    """The proxy port from its etcd to the peers; ``store_proxy`` is that from its API server to its etcd. Both are 0
    unless the links can be cut (`links`)."""
    store_proxy: int = 0

    @property
    def peer_url(self) -> str:
        """The URL at which the other etcd members reach this one. Go bypasses proxies for loopback addresses, so with
        proxies it has the unrouted address."""
        return f"https://{self.advertised if self.peer_proxy else '127.0.0.1'}:{self.etcd_peer}"

    @property
    def advertised(self) -> str:
        """Endpoints must not be loopback addresses, so each member advertises an address in TEST-NET-1
        (RFC 5737). Nothing connects to it."""
        return f"{UNROUTED}{10 + self.index}"


UNROUTED = "192.0.2."
"""The prefix of the TEST-NET-1 addresses."""
CLOSED_PORT = ("127.0.0.1", 1)
"""Used instead of a TEST-NET-1 address that belongs to no member, since some sites do use that network."""

PORTS_PER_MEMBER = 5
LINK_PORTS = 2


@dataclass(frozen=True)
class Layout:
    """A cluster's folder and ports. ``stable`` is the port that clients use; with one member it is that member's."""

    name: str
    place: Path
    stable: int
    members: tuple[ControlPlaneMember, ...]

    @classmethod
    def of(
        cls, name: str, folder: Path, members: int, ports: list[int], *, links: bool = False
    ) -> Layout:
        """Assigns ``ports`` to the members. Their number must be `ports_needed`. ``--api-only`` allows them."""
        for port in ports:
            api_only.allow(f"127.0.0.1:{port}")

        stable = ports[0]
        rest = iter(ports[1:])
        planned = []
        for index in range(members):
            api = stable if members == 1 else next(rest)
            others = islice(rest, ports_needed(1, links=links) - 1)
            planned.append(ControlPlaneMember(index, api, *others))
        return cls(name, folder, stable, tuple(planned))

    @property
    def server(self) -> str:
        return f"https://127.0.0.1:{self.stable}"

    @property
    def etcd_access(self) -> EtcdAccess:
        from pytest_k8sha.clusters.kube.etcd import EtcdAccess

        urls = tuple(f"https://127.0.0.1:{member.etcd_client}" for member in self.members)
        return EtcdAccess(
            urls,
            self.pki / "etcd-ca.crt",
            self.pki / "etcd-client.crt",
            self.pki / "etcd-client.key",
        )

    @property
    def pki(self) -> Path:
        return self.place / "pki"

    @property
    def config(self) -> Path:
        return self.place / "config"

    @property
    def data(self) -> Path:
        return self.place / "data"

    @property
    def kubeconfig(self) -> Path:
        return self.place / "kubeconfig"

    def hostname(self, member: ControlPlaneMember) -> str:
        """The name of the host that a member's programs believe to be on."""
        return f"{self.name}-{member.index}"

    def log(self, program: str) -> Path:
        return self.place / "logs" / f"{program}.log"

    def audit(self, member: int) -> Path:
        return self.place / "audit" / f"member-{member}.log"

    def prepare(self) -> None:
        """Makes the folders, for this user only."""
        for folder in (self.pki, self.config, self.data, self.place / "logs", self.place / "audit"):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)


def ports_needed(members: int, *, links: bool = False) -> int:
    """Returns the number of ports of a cluster. Several members need one more, for their load
    balancer.
    """
    each = PORTS_PER_MEMBER + (LINK_PORTS if links else 0)
    return each if members == 1 else 1 + each * members


def plan_file(folder: Path) -> Path:
    return folder / "plan.json"


def socket_file(folder: Path) -> Path:
    return folder / "control.sock"


def clean(folder: Path) -> None:
    """Removes the files that hold keys or data. Logs are kept."""
    for name in ("data", "pki", "config"):
        shutil.rmtree(folder / name, ignore_errors=True)

    etcd_socket = folder / "logs" / ETCD_SOCKET
    for file in (folder / "kubeconfig", plan_file(folder), socket_file(folder), etcd_socket):
        file.unlink(missing_ok=True)


def supervisor_log(folder: Path) -> Path:
    return folder / "logs" / "supervisor.log"
