"""Partitions pods with a NetworkChaos whose ``externalTargets`` are the other side, so only the pod gets rules."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from ipaddress import ip_address
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.kubernetes.pod_status import container_statuses
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.chaos_mesh.pod_fault import PodFault
from pytest_k8sha.experiments.faults.effects.reachability import Reachability

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.base import Address
    from pytest_k8sha.core.kubernetes.objects import Object

MAX_DURATION = "1h"
"""Chaos Mesh ends a partition after this time, even if the run is killed and never recovered."""

STATUS_TIMEOUT = 15.0
"""Seconds for the kubelet to report that a container has stopped, or to restart it."""


def external_targets(addresses: Sequence[Address], service_ips: Collection[str]) -> list[str]:
    """Returns the ``externalTargets`` that block the addresses. Raises `Inconclusive` if Chaos Mesh cannot block them.

    Chaos Mesh compares a port with the destination port in both directions, so ``IP:PORT`` lets the packets from that
    port pass. The API server's ``service_ips`` have no other use, and are blocked entirely.
    """
    if not addresses:
        # Chaos Mesh would drop all traffic.
        raise Inconclusive("the other side of the partition has no address")

    ipv6 = [address.ip for address in addresses if ip_address(address.ip).version == 6]
    if ipv6:
        raise Inconclusive(
            "Chaos Mesh cannot block IPv6 addresses, so the partition would be incomplete",
            value=ipv6,
        )

    targets = set()
    for address in addresses:
        if address.only_port and address.ip not in service_ips:
            targets.add(str(address))
        else:
            targets.add(address.ip)
    return sorted(targets)


class MeshPartitioner:
    """Implements `pytest_k8sha.experiments.faults.engine.Partitioner`."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._faults: dict[str, list[PodFault]] = {}
        """A pod gets a further one when the other side has new addresses."""
        self._blocked: dict[str, set[tuple[str, str]]] = {}
        """By the UID of a pod: each blocked address, with the pod's IP. A new sandbox has another IP, and no rules."""
        self._reachability = Reachability(cluster)
        self._verified: set[str] = set()
        """The UIDs of the pods whose partition was in effect at the last measurement."""

    def partition(self, pod: Object, addresses: Sequence[Address]) -> None:
        service = self._cluster.resource("v1", "Service").get("kubernetes", "default")
        targets = external_targets(addresses, service["spec"]["clusterIPs"])

        # A failover changes the Services of the other side. A needless injection may fail in a stopped container.
        uid = pod["metadata"]["uid"]
        blocked = self._blocked.setdefault(uid, set())
        wanted = {(target, pod["status"]["podIP"]) for target in targets}
        if wanted <= blocked:
            return

        spec = {
            "action": "partition",
            "direction": "both",
            "externalTargets": targets,
            "duration": MAX_DURATION,
        }
        fault = PodFault(self._cluster, pod, "NetworkChaos", spec)
        self._faults.setdefault(uid, []).append(fault)
        fault.inject()
        blocked.update(wanted)

    def reaches(self, pod: Object, addresses: Sequence[Address]) -> list[Address]:
        """Returns the addresses that answer a TCP connection from the pod.

        A partition often makes the pod's container exit, and then no command can run. A partition that was measured
        before still counts, as long as the controller reports it: the rules outlive the container.
        """
        uid = pod["metadata"]["uid"]

        def measure() -> list[Address] | Inconclusive:
            try:
                return self._reachability.reaches(pod, addresses)
            except Inconclusive as error:
                if uid not in self._verified:
                    raise
                if self._is_stopped(pod) and not self._faults[uid][-1].problem():
                    return []
                return error

        try:
            reached = eventually(
                measure,
                what="a command runs",
                timeout=STATUS_TIMEOUT,
                accept=lambda result: isinstance(result, list),
                describe=str,
            )
        except WaitTimeout as error:
            raise Inconclusive(error.last) from error

        assert isinstance(reached, list)  # noqa: S101 - nothing else is accepted
        if uid in self._faults and not reached:
            self._verified.add(uid)
        else:
            self._verified.discard(uid)
        return reached

    def rejoin(self, pod: Object) -> None:
        uid = pod["metadata"]["uid"]
        self._verified.discard(uid)
        self._blocked.pop(uid, None)
        for fault in self._faults.get(uid, []):
            fault.recover()
        self._faults.pop(uid, None)

    def _is_stopped(self, pod: Object) -> bool:
        current = self._cluster.resource("v1", "Pod").get(
            pod["metadata"]["name"], pod["metadata"]["namespace"]
        )
        return any("running" not in status["state"] for status in container_statuses(current))
