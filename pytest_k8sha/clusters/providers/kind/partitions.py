"""Drops packets with iptables, in the network namespace of a pod or of a node container."""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.base import Address
from pytest_k8sha.core.errors import EnvironmentFailure

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.kind.engine import Engine

CHAIN = "K8SHA-PARTITION"
"""The name of a partition is appended to it."""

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

# Defines `remove`. Its arguments are a pattern of chain names, and the command that enters a network namespace.
_REMOVE = r"""
remove() {
  chain=$1; shift
  for tool in iptables ip6tables; do
    for table in raw mangle; do
      changes=$("$@" $tool -w -t $table -S 2> /dev/null |
        sed -nE "s/^-A (.* -j $chain)$/-D \1/p; s/^-N ($chain)$/-F \1\n-X \1/p" | LC_ALL=C sort)
      [ -z "$changes" ] || printf '*%s\n%s\nCOMMIT\n' $table "$changes" | "$@" $tool-restore -w --noflush || return
    done
  done
}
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

    def partition(
        self,
        node: str,
        pod: str,
        addresses: Sequence[Address],
        name: str = "",
        direction: str = "both",
    ) -> None:
        if not pod:
            addresses = [*addresses, *self._kubelet_addresses(node, addresses)]

        for version, tool in ((4, "iptables-restore"), (6, "ip6tables-restore")):
            family = [address for address in addresses if ip_network(address.ip).version == version]
            if family:
                text = rules(CHAIN + name, family, direction, forwards=not pod)
                self._run(node, pod, f"$enter {tool} -w --noflush", stdin=text.encode())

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

    def rejoin(self, node: str, pod: str, name: str = "") -> None:
        self._run(node, pod, f'{_REMOVE}\nremove "$1" $enter', CHAIN + name, missing_ok=True)

    def rejoin_all(self, node: str) -> None:
        """Removes the rules of all partitions from the node and from all of its pods."""
        script = 'remove "$1" && for net in /run/netns/*; do remove "$1" nsenter "--net=$net"; done'
        self._run(node, "", f"{_REMOVE}\n{script}", f"{CHAIN}[^ ]*")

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


def rules(chain: str, addresses: Sequence[Address], direction: str, *, forwards: bool) -> str:
    """Returns the input of iptables-restore. The table ``raw`` comes before connection tracking and address
    translation, so established connections are cut too."""
    sides = {"ingress": "s", "egress": "d", "both": "sd"}[direction]  # source and destination
    drops = []
    for address in addresses:
        for side in sides:
            port = f" -p tcp --{side}port {address.port:d}" if address.only_port else ""
            drops.append(f"-A {chain} -{side} {ip_network(address.ip)}{port} -j DROP")

    hooks = {"raw": ["PREROUTING", "OUTPUT"]}
    if forwards:  # a packet to a Service has its real destination only when it leaves the node
        hooks["mangle"] = ["POSTROUTING"]

    lines = []
    for table, names in hooks.items():
        calls = [f"-I {hook} -j {chain}" for hook in names]
        lines += [f"*{table}", f":{chain} - [0:0]", *calls, *drops, "COMMIT"]
    return "\n".join([*lines, ""])
