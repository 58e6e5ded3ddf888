"""Two hosts with the real HAProxy and Keepalived, in network namespaces, in front of a local API server.

The hosts meet on a bridge in a third namespace, so that no firewall rule of this machine applies to VRRP. A bridge of
this machine joins that one, and has the address at which the hosts reach the API server.
"""

from __future__ import annotations

import os
import secrets
import shlex
import signal
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.mutants.fleets import relay
from tests.third_party import program

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

NETWORK = "10.213.77"
ADDRESS = f"{NETWORK}.100"
HOSTS = ("lb1", "lb2")


def ip(arguments: str) -> str:
    return processes.run(["ip", *arguments.split()], timeout=30).stdout


@dataclass(frozen=True)
class Hosts:
    prefix: str
    api_server: str

    def shell(self, host: str) -> list[str]:
        return ["ip", "netns", "exec", f"{self.prefix}{host}", "env", f"HOST={host}", "sh", "-c"]

    def plan(self, folder: Path) -> dict[str, Any]:
        """The hosts share one process table, so each proxy is found by its pid file."""
        home, pid = shlex.quote(str(folder)), f"{shlex.quote(str(folder))}/$HOST.pid"
        running = f"pgrep -F {pid} -r R,S,D"
        start = (
            f"{running} || API_SERVER={self.api_server} haproxy -D -f {home}/haproxy.cfg -p {pid}"
        )
        commands = {"stop": f"kill -KILL $(cat {pid})", "start": start, "running": running}
        return {
            "system": "keepalived",
            "address": ADDRESS,
            "hosts": {h: self.shell(h) for h in HOSTS},
            **commands,
        }

    def holders(self) -> list[str]:
        return [
            host for host in HOSTS if f"{ADDRESS}/" in ip(f"-n {self.prefix}{host} -o address show")
        ]

    @contextmanager
    def running(self, folder: Path) -> Iterator[None]:
        """Runs both programs on both hosts, with the configuration files in a folder."""
        daemons = []
        try:
            for host in HOSTS:
                processes.run([*self.shell(host), self.plan(folder)["start"]], timeout=60)
                files = (
                    "-f $PWD/keepalived-$HOST.conf -p $PWD/$HOST-main.pid -r $PWD/$HOST-vrrp.pid"
                )
                command = f"exec keepalived --vrrp -n -l -G {files}"
                daemon = processes.start(
                    [*self.shell(host), f"cd {shlex.quote(str(folder))} && {command}"],
                    log=folder / f"{host}.log",
                    detached=True,
                    die_with_parent=True,
                )
                daemons.append(daemon)
            yield
        finally:
            for host in HOSTS:
                eventually(
                    lambda host=host: not self._kill(host),
                    what=f"the programs of {host} have ended",
                )
                ip(f"-n {self.prefix}{host} address flush to {ADDRESS}/32")
            for daemon in daemons:
                daemon.wait(30)
            ip(f"neigh flush dev {self.prefix}br")

    def _kill(self, host: str) -> list[str]:
        """Only this rig starts processes in its namespaces."""
        pids = ip(f"netns pids {self.prefix}{host}").split()
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)
        return pids


@contextmanager
def network(api_port: int) -> Iterator[Hosts]:
    """Skips the test without the programs, without root, or if the rig's addresses are in use."""
    for name in ("ip", "pgrep", "haproxy", "keepalived"):
        program(name)
    if routes := [
        route
        for route in ip(f"route show match {NETWORK}.0/24").splitlines()
        if "default" not in route
    ]:
        pytest.skip(f"not run: this machine already has the route {routes[0]}")
    prefix = f"k8sha{secrets.token_hex(2)}"
    if processes.run(["ip", "netns", "add", f"{prefix}sw"], timeout=30, check=False).code:
        pytest.skip("not run: this user may not create network namespaces")
    with ExitStack() as stack:
        stack.callback(ip, f"netns delete {prefix}sw")
        ip(f"-n {prefix}sw link add switch up type bridge")
        ip(f"link add {prefix}br up type bridge")
        stack.callback(ip, f"link delete {prefix}br")
        ip(f"address add {NETWORK}.1/24 dev {prefix}br")
        ip(f"link add {prefix}up up master {prefix}br type veth peer name uplink netns {prefix}sw")
        ip(f"-n {prefix}sw link set uplink up master switch")
        for number, host in enumerate(HOSTS, 11):
            ip(f"netns add {prefix}{host}")
            stack.callback(ip, f"netns delete {prefix}{host}")
            ip(
                f"-n {prefix}sw link add {host} up master switch type veth peer name eth0 netns {prefix}{host}"
            )
            for command in (
                "link set lo up",
                "link set eth0 up",
                f"address add {NETWORK}.{number}/24 dev eth0",
            ):
                ip(f"-n {prefix}{host} {command}")
        yield Hosts(
            prefix, f"{NETWORK}.1:{stack.enter_context(relay(api_port, host=f'{NETWORK}.1'))}"
        )
