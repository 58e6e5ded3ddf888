"""The volumes that depend on one node, although the scheduler places their pods on any node."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.takeover.volume_storage import StorageResolver
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.models.workloads.state import keeps_data_on_host
from pytest_k8sha.whatif.outcomes import LOST_STORAGE, Cause

if TYPE_CHECKING:
    from pytest_k8sha.whatif.replicas import Replica, Source


class StorageServers:
    """The pods that mount a share, such as an NFS export, from the address of a node."""

    def __init__(self, source: Source) -> None:
        self._servers: defaultdict[str, list[tuple[Replica, frozenset[str]]]] = defaultdict(list)
        resolver = StorageResolver(())
        for replica in source.replicas:
            shares = []
            for volume in replica.pod["spec"].get("volumes") or ():
                shares += resolver.of_source(volume)
            for volume in source.volumes_of(replica):
                shares += resolver.of_volume(volume)

            for share in shares:
                # A server outside the cluster has no node, and so is never lost.
                nodes = frozenset(source.node_by_address.get(host, "") for host in share.servers)
                for node in nodes:
                    self._servers[node].append((replica, nodes))

    def clients_of(self, node: str) -> frozenset[Replica]:
        return frozenset(replica for replica, _ in self._servers.get(node, ()))

    def without_storage(self, lost: Collection[str]) -> dict[Replica, Cause]:
        """Returns the pods that have a volume whose servers are all lost, wherever they run."""
        causes = {}
        for node in lost:
            cause = Cause(LOST_STORAGE, f"node {node} serves one of its volumes")
            for replica, nodes in self._servers.get(node, ()):
                if nodes.issubset(lost):
                    causes[replica] = cause
        return causes


def leaves_data_on_node(source: Source, replica: Replica) -> bool:
    """Whether a pod has data in a hostPath volume, which is another directory on each node."""
    if replica.declared_by and keeps_data_on_host(replica.declared_by):
        return True

    # With a node affinity, the scheduler keeps the pod on the nodes that have the data.
    return any(
        "hostPath" in volume["spec"] and not value_at(volume, "spec.nodeAffinity")
        for volume in source.volumes_of(replica)
    )
