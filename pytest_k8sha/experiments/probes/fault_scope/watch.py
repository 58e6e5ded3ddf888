"""A block that measures proves nothing unless a fault or a change has reached what it measures::

watch = FaultWatch(cluster, [service])
with watch.running():
    yield  # the block of the test
doubt = watch.doubt("service/shop")  # empty if something has reached it
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cluster import ConnectedCluster
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError, WaitFailed
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.rollouts import is_on_delete
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.probes.fault_events import measured_test
from pytest_k8sha.experiments.probes.fault_scope.changes import (
    ClusterState,
    changed_objects,
    updated_workloads,
)
from pytest_k8sha.experiments.probes.fault_scope.dependencies import Dependencies
from pytest_k8sha.experiments.probes.fault_scope.new_pods import NewPods
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.faults import InjectedFault
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.model import ObjectRef

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


class FaultWatch:
    """Watches the faults and changes during a block.

    ``measured`` are the Services or pods of ``cluster`` that the block measures. Without any, as for a URL or a
    function, the workloads are unknown, and each fault or change in ``cluster`` counts. Without a cluster, those in
    each cluster of the test do.
    """

    def __init__(
        self, cluster: ConnectedCluster | None = None, measured: Sequence[Object] = ()
    ) -> None:
        self._cluster = cluster
        self._measured = measured
        self._faults: dict[ConnectedCluster, list[InjectedFault]] = {}
        """The faults of the block, for each cluster that had any."""
        self._before: dict[ConnectedCluster, ClusterState] = {}
        self._new_pods: list[NewPods] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        """Wraps the block of the test."""
        clusters = [self._cluster] if self._cluster else _clusters_of_test()
        for cluster in clusters if measured_test.needs_fault else ():
            # The test may have stopped the cluster already.
            with suppress(RequestError):
                self._before[cluster] = self._read(cluster)

        began = clock.now()
        try:
            yield
        finally:
            # The block of a fixture may have begun before the test's clusters were set up.
            for cluster in {*clusters, *_clusters_of_test()}:
                faults = [fault for fault in cluster.injected_faults if fault.at >= began]
                if faults:
                    self._faults[cluster] = faults

    def await_rollouts(self) -> None:
        """Waits for the rollouts that the block has started, and for the first seconds of their pods. A measurement
        that ends earlier misses their errors."""
        for cluster, before in self._before.items():
            with suppress(RequestError):  # `doubt` reports a cluster that is down
                workloads = updated_workloads(cluster, before)
                have_ended = [_await_rollout(cluster, workload) for workload in workloads]

                # A test may roll out a broken version to show that the old pods stay.
                if all(have_ended):
                    self.await_new_pods(cluster)

    def await_new_pods(self, cluster: ConnectedCluster) -> None:
        """Waits for the first seconds of the pods that the block has rolled out in a cluster, once they are ready."""
        # Simulated pods do not crash.
        if cluster in self._before and not cluster.capabilities.missing(["nodes:real"]):
            new_pods = NewPods.since(cluster, self._before[cluster])
            self._new_pods.append(new_pods)
            new_pods.await_min_ready()

    def crashes(self) -> list[str]:
        """Describes the measured containers that have exited since `await_new_pods` found them ready."""
        return [crash for pods in self._new_pods for crash in pods.crashes(self._measured)]

    def doubt(self, subject: str) -> str:
        """Returns why the block proves nothing about ``subject``, with a remedy; empty if something has reached it.

        Call it when the changes of the block have taken effect.
        """
        if not measured_test.needs_fault:
            return ""

        clusters = [self._cluster] if self._cluster else self._faults
        faults = [fault for cluster in clusters for fault in self._faults.get(cluster, ())]
        if any(not self._measured or not fault.targets for fault in faults):
            return ""

        affected = {target for fault in faults for target in fault.targets}
        for watched, before in self._before.items():
            try:
                after = self._read(watched)
            except RequestError as error:
                return f"the changes in cluster {watched.name} could not be read: {error}"

            affected |= changed_objects(before, after)
            if affected and not self._measured:
                return ""
            if self._measured and self._reaches(affected, Dependencies(watched, before, after)):
                return ""

        return self._explain(subject, affected)

    def _read(self, cluster: ConnectedCluster) -> ClusterState:
        return ClusterState.read(cluster, {obj["metadata"]["namespace"] for obj in self._measured})

    def _reaches(self, affected: set[ObjectRef], dependencies: Dependencies) -> bool:
        if any(map(_serves_cluster, affected)):
            return True

        for obj in self._measured:
            dependencies.add(obj)

        if affected & dependencies.objects:
            return True
        if not affected and not self._faults:
            return False

        # These take more requests, so they come last.
        dependencies.add_connections()
        dependencies.add_servers(affected)
        dependencies.add_replicas(affected)
        if affected & dependencies.objects:
            return True
        return not dependencies.outside_hosts.isdisjoint(self._other_clusters_hit())

    def _other_clusters_hit(self) -> Iterator[str]:
        """Yields the node addresses of the other clusters that had a fault. `Cluster.address` returns one of them."""
        # A cluster that is bound to a namespace is another object with the same name.
        own = self._cluster.name if self._cluster else ""
        for cluster in [each for each in self._faults if each.name != own]:
            with suppress(RequestError):
                for node in cluster.resource("v1", "Node").list():
                    for entry in value_at(node, "status.addresses") or ():
                        yield entry["address"]

    def _explain(self, subject: str, affected: set[ObjectRef]) -> str:
        own = {self._cluster.name} if self._cluster else set()
        others = {cluster.name for cluster in self._faults} - own
        if affected:
            return (
                f"the block affected only {listed(sorted(affected))}, on which {subject} is not known to depend; "
                "check the target of the fault, or name its Service in an environment variable of the calling pods"
            )
        if self._cluster and others:
            return (
                f"the faults were in cluster {listed(sorted(others))}, and none reached {subject} in "
                f"{self._cluster.name}; measure in the cluster of the fault"
            )
        return (
            f"no fault or change reached {subject} during the block; inject a fault inside the block, "
            "and check that its selector and its namespace match a pod; "
            "after a change of a ConfigMap or a Secret, also restart the workload inside the block"
        )


def _clusters_of_test() -> list[ConnectedCluster]:
    """Returns the clusters that the running test has got from its fixtures."""
    values = list(measured_test.fixtures.values())
    fleet = measured_test.fixtures.get("fleet")
    if isinstance(fleet, Mapping):
        values += fleet.values()
    return list(dict.fromkeys(value for value in values if isinstance(value, ConnectedCluster)))


def _await_rollout(cluster: ConnectedCluster, workload: Object) -> bool:
    """Returns False for a rollout that is permanently stuck, and so no longer affects users."""
    # These rollouts do not proceed by themselves.
    if value_at(workload, "spec.paused") or is_on_delete(workload):
        return True

    try:
        cluster.wait(workload)
    except WaitFailed:
        return False
    return True


def _serves_cluster(obj: ObjectRef) -> bool:
    """Whether this is a pod that workloads use without naming it, such as one of DNS or of the network plugin."""
    return obj.kind == "Pod" and is_system(obj.namespace)
