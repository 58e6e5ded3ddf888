"""Faults that target a workload's pods. Each is measured, and undone before the call returns."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_serving
from pytest_k8sha.clusters.kube.quantity import parse
from pytest_k8sha.clusters.providers.base import SupportsFreezeNodes
from pytest_k8sha.clusters.verbs.pods import pods_of
from pytest_k8sha.clusters.verbs.verbs import START
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    Inconclusive,
    K8shaError,
    TransportError,
    UsageError,
    WaitFailed,
)
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.faults.chaos.faults import node_fault, pod_fault
from pytest_k8sha.faults.chaos.lock import ClusterLock
from pytest_k8sha.faults.probes.measurement import Measurement
from pytest_k8sha.faults.probes.outage import Fault
from pytest_k8sha.faults.service_tests.service_route import await_termination
from pytest_k8sha.rules.tenancy import escape_pods
from pytest_k8sha.rules.tenancy.cpu_usage import Meter, meter
from pytest_k8sha.rules.tenancy.network import probe_pods
from pytest_k8sha.rules.workloads.model import ZONE, is_terminated
from pytest_k8sha.rules.workloads.node_roles import is_control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.faults.chaos.experiment import Experiment
    from pytest_k8sha.faults.service_tests.traffic import Traffic

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

LEAST_FLOOD = 0.1
"""The minimum CPU usage, in cores, for a noisy neighbour's load to count."""


@dataclass
class WorkloadFaults:
    """See `pytest_k8sha.clusters.resilience_verbs.ResilienceVerbs`. Each fault is marked on the running ``traffic``."""

    cluster: Cluster
    traffic: Sequence[Traffic]

    def kill(self, workload: Object, container: str) -> str:
        """Kills a container of one ready pod, or the pod if the cluster allows only that. Returns the pod's name."""
        pod = self._pods(workload)[0]["metadata"]
        action = (
            "kill" if self.cluster.capabilities.missing(["faults:containers"]) else "container-kill"
        )
        namespaces = [pod["namespace"]]
        names = [pod["name"]]
        accept = ["outage", "budget"]
        experiment = pod_fault(
            self.cluster, "kill", action, namespaces, names, container=container, accept=accept
        )
        with self._running(experiment, workload):
            return str(pod["name"])

    def drain(self, workload: Object, timeout: float) -> str:
        """Drains the node with most of the workload's pods, if possible not one that `_spared` names. Returns it."""
        pods = self._pods(workload)
        spared = self._spared()
        counts = Counter(pod["spec"]["nodeName"] for pod in pods)
        node: str = min(counts, key=lambda name: (name in spared, -counts[name], name))
        with self._running(
            node_fault(self.cluster, "drain", "drain", [node], prove_within=timeout), workload
        ):
            await_termination(self.cluster, workload["metadata"]["namespace"])
            before = {pod["metadata"]["uid"] for pod in pods if pod["spec"]["nodeName"] == node}
            current = self.cluster.resource("v1", "Pod").list(workload["metadata"]["namespace"])
            if before <= {pod["metadata"]["uid"] for pod in current}:
                remedy = (
                    "a drain leaves pods of DaemonSets and pods without a controller; use lose_node"
                )
                raise Inconclusive(
                    f"the drain of {node} evicted no pod of {_name(workload)}", remedy=remedy
                )

            if workload["kind"] != "Pod":
                try:
                    self.cluster.wait(workload, timeout=timeout)
                except WaitFailed:  # no other node takes the replacements
                    self.note_end()
        return node

    def lose_nodes(self, workload: Object, domain: str, seconds: float) -> str:
        """Stops the node or zone with most of the workload's pods for ``seconds``, and returns its name."""
        domains = {
            node["name"]: node["labels"].get(ZONE, "") if domain == "zone" else node["name"]
            for node in self._nodes()
        }
        spared = {"", *(domains[name] for name in self._spared())}
        pods = self._pods(workload)
        counts = Counter(domains[pod["spec"]["nodeName"]] for pod in pods)
        if not counts.keys() - spared:
            raise Inconclusive(
                f"no pod of {_name(workload)} is in a {domain} that can be stopped: the control plane and the node at "
                "which traffic enters must stay",
                value=", ".join(sorted(name or "a node without a zone" for name in counts)),
                remedy="spread the pods with topologySpreadConstraints, or use NAME=kind,nodes=3,tainted=true",
            )

        lost: str = min(counts.keys() - spared, key=lambda name: (-counts[name], name))
        nodes = [name for name in domains if domains[name] == lost]
        experiment = node_fault(self.cluster, f"lose-{domain}", "stop", nodes, prove_within=START)
        with self._running(experiment, workload):
            experiment.hold(seconds)
            self.note_end()
            restored_at = clock.now()

        if not self.cluster.capabilities.missing(["nodes:real"]):
            for pod in (pod for pod in pods if pod["spec"]["nodeName"] in nodes):
                self._await_restart(pod)

        # A second outage must not count toward the first recovery.
        self._measurement.mark(Fault(f"{lost} returns", restored_at, clock.now()))
        return lost

    def _await_restart(self, pod: Object) -> None:
        """Waits until a pod has restarted or is gone. After its node returns, a pod may be reported as ready before its
        containers run again."""
        meta = pod["metadata"]

        def restarted() -> bool:
            current = self.cluster.resource("v1", "Pod").find(meta["name"], meta["namespace"])
            if current is None or is_terminated(current):
                return True
            return is_serving(current) and _containers(current).isdisjoint(_containers(pod))

        eventually(restarted, what=f"pod {meta['name']} is ready again, or replaced", timeout=START)

    def lose_cluster(self, seconds: float) -> None:
        """Freezes all nodes for ``seconds``. Raises `Inconclusive` if the API server still answers."""
        cluster = self.cluster
        journal = self.cluster.guard.journal
        faults = cluster.provider.faults(cluster.state)
        if not isinstance(faults, SupportsFreezeNodes):
            problem = "this provider cannot stop a whole cluster"
            remedy = "for other clusters, define the fault in a failover plan: docs/failover.md"
            raise UsageError(problem, value=cluster.state.provider, allowed=["kind"], remedy=remedy)

        with (
            ClusterLock(cluster, "lose-cluster", seconds + START),
            self.marked(f"{cluster.name} is lost") as fault,
        ):
            entry = (
                journal.intent("fault", cluster=cluster.name, on="all nodes", member=0)
                if journal
                else 0
            )
            try:
                faults.freeze_nodes()
                fault.end = clock.now()
                hold = clock.Deadline(seconds)
                with suppress(TransportError):
                    cluster.client.request("GET", "/version", timeout=1.0)
                    raise Inconclusive(
                        f"the API server of {cluster.name} answers although its nodes are frozen"
                    )

                clock.pause(hold.left)
                self.note_end()
            finally:
                faults.heal()
                if journal:
                    journal.gone([entry])

    def flood(self, workload: Object, resources: Object, seconds: float) -> float:
        """Loads the CPUs of the workload's nodes for ``seconds``. Returns the fewest cores that one load pod used."""
        cluster = self.cluster
        nodes = sorted({pod["spec"]["nodeName"] for pod in self._pods(workload)})
        image = escape_pods.ensure_image(cluster)
        with (
            ClusterLock(cluster, "flood", seconds + START),
            self.marked("a neighbour floods the CPUs") as fault,
        ):
            namespace = cluster.create_namespace("k8sha-neighbour")
            try:
                burners = [self._burner(node, namespace, image, resources) for node in nodes]
                with escape_pods.running(cluster, burners) as pods:
                    before = self._meters(pods)
                    fault.end = clock.now()
                    clock.pause(seconds)
                    self.note_end()
                    used = min(map(Meter.since, self._meters(pods), before))
            finally:
                with suppress(K8shaError):  # the run removes its objects at its end
                    cluster.delete_namespace(namespace, wait=False)

        if used < LEAST_FLOOD:
            raise Inconclusive(
                f"the neighbour used only {used:.2f} CPUs, too little load", remedy="raise cpu=…"
            )
        return used

    def _meters(self, pods: Sequence[Object]) -> list[Meter]:
        return parallel_map(lambda pod: meter(self.cluster, pod), pods, workers=None)

    def _burner(self, name: str, namespace: str, image: str, resources: Object) -> Object:
        node = self.cluster.resource("v1", "Node").get(name)
        threads = max(1, round(parse(node["status"]["allocatable"]["cpu"])))
        host = node["metadata"]["labels"][escape_pods.HOST]
        pod = probe_pods.pod_of(nonce("flood"), {}, host, image, (probe_pods.CONTROL,))
        pod["metadata"]["namespace"] = namespace
        pod["spec"]["tolerations"] = [{"operator": "Exists"}]
        pod["spec"]["containers"][0] |= {
            "args": ["stress", f"--cpus={threads}"],
            "resources": resources,
        }
        return pod

    def note_end(self) -> None:
        """Tells the traffic that a fault is about to be undone, so that this does not count as a recovery."""
        for traffic in self.traffic:
            traffic.users.fault_ends.append(clock.now())

    def _pods(self, workload: Object) -> list[Object]:
        return eventually(
            lambda: list(
                filter(is_serving, pods_of(self.cluster.client, self.cluster.get(workload)))
            ),
            what=f"{_name(workload)} has a ready pod for the fault to hit",
        )

    def _nodes(self) -> list[Object]:
        return [node["metadata"] for node in self.cluster.resource("v1", "Node").list()]

    def _spared(self) -> set[str]:
        """Returns the nodes that the measurement depends on."""
        routes = [route for traffic in self.traffic for route in traffic.routes]
        entrances = {route.node for route in routes if route.cluster is self.cluster}
        nodes = {
            node["metadata"]["name"]: node for node in self.cluster.resource("v1", "Node").list()
        }
        return {name for name, node in nodes.items() if is_control_plane(node) or name in entrances}

    @property
    def _measurement(self) -> Measurement:
        return Measurement(traffic.probe for traffic in self.traffic)

    @contextmanager
    def _running(self, experiment: Experiment, workload: Object) -> Iterator[None]:
        """Runs an experiment during the block, marks it on the traffic, and then waits until the workload is ready."""
        try:
            with experiment.running():
                yield
        finally:
            fault = experiment.report.as_fault()
            if fault:
                self._measurement.mark(fault)

        if workload["kind"] != "Pod":
            self.cluster.wait(workload)

    @contextmanager
    def marked(self, name: str) -> Iterator[Fault]:
        """Marks the block as a fault on the timeline of the running traffic."""
        fault = self._measurement.mark(Fault(name, clock.now()))
        yield fault
        fault.undone = clock.now()


def _containers(pod: Object) -> set[str]:
    return {
        status.get("containerID", "") for status in pod["status"].get("containerStatuses") or []
    }


def _name(workload: Object) -> str:
    return f"{workload['kind'].lower()}/{workload['metadata']['name']}"
