"""Drops packets with iptables, in the network namespace of a pod or of a node container."""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_address
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.base import Address
from pytest_k8sha.core.errors import EnvironmentFailure

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.kind.engine import Engine

CHAIN = "K8SHA-PARTITION"

CONNECT_TIMEOUT = 2
"""Seconds after which a connection counts as dropped."""

_NO_POD = 44
"""The exit code of `_ENTER` if the pod has no sandbox on the node."""

_ENTER = f"""
enter=
if [ -n "$1" ]; then
  labels='labels."io.cri-containerd.kind"==sandbox,labels."io.kubernetes.pod.uid"=='$1
  sandboxes=$(ctr -n k8s.io containers ls -q "$labels") || exit
  for id in $sandboxes; do
    spec=$(ctr -n k8s.io containers info --spec "$id") || exit
    [[ $spec =~ /run/netns/[^\\"]+ ]] || {{ echo "the pod has no network namespace of its own" >&2; exit 1; }}
    [ ! -e "$BASH_REMATCH" ] || enter="nsenter --net=$BASH_REMATCH"
  done
  [ -n "$enter" ] || exit {_NO_POD}
fi
shift
"""
"""Finds the pod's sandbox, which keeps its network namespace while its containers restart."""

# Defines `remove`, which deletes the chain. Its arguments are the command that enters a network namespace.
_REMOVE = f"""
remove() {{
  for tool in iptables ip6tables; do
    "$@" $tool -w -t raw -S {CHAIN} > /dev/null 2>&1 || continue
    "$@" $tool -w -t raw -F {CHAIN} || return
    for hook in PREROUTING OUTPUT; do while "$@" $tool -w -t raw -D $hook -j {CHAIN} 2> /dev/null; do :; done; done
    "$@" $tool -w -t raw -X {CHAIN}
  done
}}
"""

# Tries pairs of address and port at the same time, and prints those that answer. A refusal is an answer too.
_CONNECT = f"""
while [ $# -gt 0 ]; do
  (
    error=$(LC_ALL=C $enter timeout {CONNECT_TIMEOUT} bash -c 'exec 3<> "/dev/tcp/$0/$1"' "$1" "$2" 2>&1)
    case $?:$error in 0:* | *refused*) echo "$1 $2" ;; esac
  ) &
  shift 2
done
wait
"""

_KUBELET_SERVER = """
server=$(sed -n 's|^ *server: https://||p' /etc/kubernetes/kubelet.conf)
getent ahosts "${server%:*}" | awk -v port="${server##*:}" '$2 == "STREAM" { print $1, port }'
"""
"""Prints each address, with the port, at which the node's kubelet may reach the API server."""


class Partitions:
    """Cuts and restores connections (see `pytest_k8sha.clusters.providers.base.SupportsPartitions`).

    In each method, ``pod`` is the UID of a pod on ``node``, or empty for the node itself.
    """

    def __init__(self, engine: Engine) -> None:
        self._engine = engine

    def partition(self, node: str, pod: str, addresses: Sequence[Address]) -> None:
        if not pod:
            addresses = [*addresses, *self._kubelet_addresses(node, addresses)]

        for version, tool in ((4, "iptables-restore"), (6, "ip6tables-restore")):
            family = [address for address in addresses if ip_address(address.ip).version == version]
            if family:
                self._run(node, pod, f"$enter {tool} -w --noflush", stdin=rules(family).encode())

    def _kubelet_addresses(self, node: str, blocked: Sequence[Address]) -> list[Address]:
        """Returns the other addresses of the API server, if its port is blocked. The kubelet connects by host name: to
        an IPv6 address or a load balancer that the Service ``kubernetes`` does not list."""
        ports = {address.port for address in blocked if address.only_port}
        lines = [line.split() for line in self._run(node, "", _KUBELET_SERVER).splitlines()]
        resolved = [Address(ip, int(port), only_port=True) for ip, port in lines]
        return [address for address in resolved if address.port in ports and address not in blocked]

    def reaches(self, node: str, pod: str, addresses: Sequence[Address]) -> list[Address]:
        arguments = [
            argument for address in addresses for argument in (address.ip, str(address.port))
        ]
        answered = self._run(node, pod, _CONNECT, *arguments).splitlines()
        return [address for address in addresses if f"{address.ip} {address.port}" in answered]

    def rejoin(self, node: str, pod: str) -> None:
        self._run(node, pod, f"{_REMOVE}\nremove $enter", missing_ok=True)

    def rejoin_all(self, node: str) -> None:
        """Removes the rules from the node and from all of its pods."""
        script = (
            f'{_REMOVE}\nremove && for net in /run/netns/*; do remove nsenter "--net=$net"; done'
        )
        self._run(node, "", script)

    def _run(
        self,
        node: str,
        pod: str,
        script: str,
        *arguments: str,
        stdin: bytes | None = None,
        missing_ok: bool = False,
    ) -> str:
        """Runs a script on the node, in which ``$enter`` prefixes a command to run it in the pod's network
        namespace."""
        command = ("bash", "-c", _ENTER + script, "k8sha", pod, *arguments)
        done = self._engine.execute(node, *command, stdin=stdin, check=False)
        if done.code == _NO_POD and not missing_ok:
            raise EnvironmentFailure(f"no pod with the UID {pod} runs on {node}")
        if done.code not in {0, _NO_POD}:
            raise EnvironmentFailure(
                f"the packet filter on {node} cannot be used: {done.stderr.strip()[-300:]}"
            )
        return done.stdout


def rules(addresses: Sequence[Address]) -> str:
    """Returns the input of iptables-restore. The table ``raw`` comes before connection tracking and address
    translation, so established connections are cut too."""
    lines = ["*raw", f":{CHAIN} - [0:0]", f"-I PREROUTING -j {CHAIN}", f"-I OUTPUT -j {CHAIN}"]
    for address in addresses:
        for side in ("s", "d"):  # source and destination
            port = f" -p tcp --{side}port {address.port:d}" if address.only_port else ""
            lines.append(f"-A {CHAIN} -{side} {ip_address(address.ip)}{port} -j DROP")

    return "\n".join([*lines, "COMMIT", ""])
