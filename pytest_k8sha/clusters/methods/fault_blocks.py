"""The cluster methods that keep a fault in effect during a ``with`` block."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import TYPE_CHECKING, Protocol, cast

from pytest_k8sha.clusters.methods.resilience_verbs import ResilienceVerbs, cpu_resources
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.assertions import caller
from pytest_k8sha.core.assertions.blocks import must_enter

if TYPE_CHECKING:
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


class _Injector(Protocol):
    """`pytest_k8sha.experiments.faults.blocks.faults.WorkloadFaults`."""

    is_block_empty: bool

    def pod_lost(self, workload: Object) -> AbstractContextManager[str]: ...
    def nodes_lost(self, workload: Object, domain: str) -> AbstractContextManager[str]: ...
    def node_drained(self, workload: Object, timeout: float) -> AbstractContextManager[str]: ...
    def cluster_lost(self) -> AbstractContextManager[None]: ...
    def cpu_flooded(self, workload: Object, resources: Object) -> AbstractContextManager[None]: ...


class FaultBlocks(ResilienceVerbs):
    """Each block starts when its fault is in effect. At its end, running traffic gets time to recover, and running
    writes are read back. Then the fault is undone, which also happens if the block raises."""

    def pod_lost(self, reference: Reference, namespace: str = "") -> AbstractContextManager[str]:
        """Stops one pod of a workload, or the given pod, keeps it down during the block, and yields its name::

            with cluster.traffic("service/shop", objective="recovery <= 10s"):
                with cluster.pod_lost("deployment/shop") as pod:
                    print(pod, "is down")

        Kubernetes neither restarts nor replaces it. On kind its containers get SIGKILL, and on other clusters the
        kubelet stops them. On simulated nodes the pod is deleted.

        To keep the pod down, its containers get an invalid image name, which admission policies must allow. After the
        block it runs again with new containers. A pod with an ``emptyDir`` or another ephemeral volume is deleted
        instead, so its replacement starts without that data.

        At the end of the block, this and each other fault stays until running traffic has recovered, or has missed a
        time limit of its objective. That wait ends after 30 s, unless the objective allows more. If the block raises,
        the fault is undone at once. The test fails if the fault hits no pod of the workload. On a copy of a
        cluster, an empty block also fails if it leaves the workload without a ready pod.
        """
        return self._fault_block(
            "pod_lost", lambda faults: faults.pod_lost(self._ready_workload(reference, namespace))
        )

    def node_lost(self, reference: Reference, namespace: str = "") -> AbstractContextManager[str]:
        """Stops the worker with most of the workload's pods during the block, and yields its name::

            with cluster.node_lost("deployment/shop") as node:
                print(node, "is down")

        The block starts when the cluster has noticed the loss, which takes about 50 seconds. The node returns with
        its disks, but the pods of the workload and of the test lose their ``emptyDir`` volumes, as in `pod_lost`.
        """
        return self._fault_block(
            "node_lost",
            lambda faults: faults.nodes_lost(self._ready_workload(reference, namespace), "node"),
        )

    def zone_lost(self, reference: Reference, namespace: str = "") -> AbstractContextManager[str]:
        """Stops all nodes of a zone, as `node_lost` stops one, and yields the zone's name.

        For example::

            with cluster.zone_lost("deployment/shop") as zone:
                print(zone, "is down")
        """
        return self._fault_block(
            "zone_lost",
            lambda faults: faults.nodes_lost(self._ready_workload(reference, namespace), "zone"),
        )

    def node_drained(
        self, reference: Reference, namespace: str = "", *, timeout: float = READY_TIMEOUT
    ) -> AbstractContextManager[str]:
        """Drains the worker with most of the workload's pods, keeps it cordoned during the block, and yields its name::

            with cluster.node_drained("deployment/shop"):
                cluster.restart("deployment/shop")

        The block starts when the evicted pods are gone, and their replacements are ready or cannot start.
        """
        return self._fault_block(
            "node_drained",
            lambda faults: faults.node_drained(self._ready_workload(reference, namespace), timeout),
        )

    def cluster_lost(self) -> AbstractContextManager[None]:
        """Freezes every process of a kind cluster during the block::

            with east.traffic("service/shop", standby=west, objective="recovery <= 10s"):
                with east.cluster_lost():
                    west.scale("deployment/shop", 3)

        Inside the block, each call to this cluster fails at once. Read the standby's data there: afterwards the
        primary runs again, and may send the writes that it had not yet replicated.
        """

        def inject(faults: _Injector) -> AbstractContextManager[None]:
            self.await_applied()
            return faults.cluster_lost()

        return self._fault_block("cluster_lost", inject)

    def cpu_flooded(
        self, reference: Reference, namespace: str = "", *, cpu: str = "250m", limit: str = ""
    ) -> AbstractContextManager[None]:
        """Runs a noisy neighbour on each node of a workload during the block, and for at least ten seconds::

            with cluster.traffic("service/shop", objective="p99 < 500ms"):
                with cluster.cpu_flooded("deployment/shop", limit="400m"):
                    pass

        Each is a pod in another namespace that requests ``cpu`` and uses all the CPU that it gets, up to ``limit``.
        """
        self.require_real_pods("cpu_flooded")

        def inject(faults: _Injector) -> AbstractContextManager[None]:
            workload = self._ready_workload(reference, namespace)
            return faults.cpu_flooded(workload, cpu_resources(cpu, limit))

        return self._fault_block("cpu_flooded", inject)

    def _fault_block[T](
        self, verb: str, inject: Callable[[_Injector], AbstractContextManager[T]]
    ) -> AbstractContextManager[T]:
        test = self._test()
        is_empty = caller.opens_empty_block()

        @contextmanager
        def block() -> Iterator[T]:
            with test.faults(verb) as faults:
                injector = cast("_Injector", faults)
                injector.is_block_empty = is_empty
                with inject(injector) as value:
                    yield value

        return must_enter(f"cluster.{verb}", block())
