"""Test cases for the engine: policies for three namespaces of three pods each, probed pair by pair.

The observed connectivity is compared with the evaluator's result. In the files, the namespaces are ``${x}``, ``${y}``
and ``${z}``, and the pods have the label ``pod`` set to a, b or c.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.network_isolation.convergence import (
    LONGEST,
    Settled,
    probe_timeout_after,
    settle,
)
from pytest_k8sha.checks.tenancy.network_isolation.survey import POD_PORTS
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    ProbePods,
    Site,
    address_of,
    prepare,
)
from pytest_k8sha.models.network import policy as written
from pytest_k8sha.models.network.connectivity_matrix import Cell, Listener, ProbeResult, cells
from pytest_k8sha.models.network.rules import Rules

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.models.network.endpoints import Address

NAMESPACES = ("x", "y", "z")
PODS = ("a", "b", "c")


@dataclass
class PolicyTestBed:
    """Nine pods in three namespaces, and all connections between them: 81 pairs, TCP and UDP, two ports, 324 cells.

    ``probes`` holds the probe pods, ``values`` the namespace for each of ``x``, ``y`` and ``z``, ``connections``
    the cells, and ``lifted`` their results without policies.
    """

    cluster: Cluster
    probes: ProbePods
    values: Mapping[str, str]
    connections: list[Cell]
    nodes: list[Address]
    lifted: Mapping[Cell, ProbeResult]

    @classmethod
    def make(cls, cluster: Cluster) -> PolicyTestBed:
        """Creates the namespaces and pods, and probes all connections without policies as the positive control."""
        values = {letter: cluster.create_namespace(letter) for letter in NAMESPACES}
        each = [{"pod": letter} for letter in PODS]
        probes = prepare(
            cluster, [Site(name, each=each, services=False) for name in values.values()]
        )
        connections = cells(probes.every, [Listener(pod, POD_PORTS) for pod in probes.every])
        nodes = [address_of(node) for node in cluster.resource("v1", "Node").list()]
        opened = settle(
            probes.prober(), Rules.of(cluster).promises(connections, nodes), probe_timeout=LONGEST
        )
        return cls(cluster, probes, values, connections, nodes, opened.table.seen)

    def run(self, path: Path) -> Settled:
        """Applies the policies of one file, waits until the network enforces them, and deletes them."""
        objects = manifests.load([path], self.values)
        policies = self.cluster.resource(written.API_VERSION, "NetworkPolicy")
        try:
            for policy in objects:
                policies.create(policy, policy["metadata"]["namespace"])

            promises = Rules.of(self.cluster).promises(self.connections, self.nodes)
            probe_timeout, since = probe_timeout_after(self.lifted), clock.now()
            return settle(
                self.probes.prober(),
                promises,
                lifted=self.lifted,
                since=since,
                probe_timeout=probe_timeout,
            )
        finally:
            for policy in objects:
                policies.delete(name_of(policy), policy["metadata"]["namespace"], missing_ok=True)

    def clear(self) -> None:
        """Starts deleting the namespaces."""
        for namespace in self.values.values():
            self.cluster.delete_namespace(namespace, wait=False)
