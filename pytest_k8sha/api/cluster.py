"""The methods with which a test measures a service, injects faults, and tests backups.

The operations of kubectl are those of `ConnectedCluster`. Each method here imports its engine when it is called,
because a read-only check needs none of them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, Self, overload

from pytest_k8sha.api.running_test import NamespaceUse, RunningTest, never_skipped
from pytest_k8sha.clusters.cluster import ConnectedCluster
from pytest_k8sha.clusters.verbs.base import no_test_error
from pytest_k8sha.clusters.verbs.references import resolve
from pytest_k8sha.clusters.verbs.restored_reads import PodRead
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import caller
from pytest_k8sha.core.assertions.blocks import must_enter
from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import (
    Inconclusive,
    K8shaError,
    NotEvaluated,
    RequestError,
    UsageError,
    WaitFailed,
    WaitTimeout,
)
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.api.backups import NamespaceBackup
    from pytest_k8sha.api.chaos import Chaos
    from pytest_k8sha.api.network import Peer
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.assertions.answers import ReachResult, YesOrNo
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.blocks.members import Members, WorkloadMembers
    from pytest_k8sha.experiments.faults.blocks.nodes import NodeFaults
    from pytest_k8sha.experiments.traffic.destination import TrafficSpec
    from pytest_k8sha.experiments.traffic.users import TrafficStats
    from pytest_k8sha.experiments.writes.result import Writes

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

DATABASE_CHECKS = tuple(f"AVL-DBS-{number:03}" for number in (1, 6, 7, 5, 2, 3, 8, 9, 10, 11))
"""The checks of `Cluster.check_databases`. Those without a fault come first."""


class Cluster(ConnectedCluster):
    """One cluster of the fleet, used as its administrator. Tests get it from the fixture `cluster`::

        def test_shop_starts(cluster):
            cluster.apply("shop.yaml")
            deployment = cluster.wait("deployment/shop")
            assert deployment["status"]["availableReplicas"] >= 1

    A method that takes a ``reference`` accepts TYPE/NAME, such as ``deployment/shop``, or an object that `apply`
    returned. ``namespace`` defaults to the test's own namespace. `user` and `service_account` give other
    identities.

    The methods that send traffic, inject faults and run checks first wait for the workloads that the test has applied.
    A fault needs its own workload to be ready, and returns after it is undone and the workload is ready again. It needs
    the impact ceiling *disrupt*, and raises `Inconclusive` if its effect was not measured. Faults nest: inside the
    block of another, the workload need not be ready, and must be so again after the outermost block.

    ``members`` selects the pods of a fault, by default one: a number, ``"minority"``, ``"majority"``, ``"all"``, the
    ``"leader"`` or the ``"followers"`` of a [supported database](databases.md), a label selector such as
    ``"role=primary"``, a list of names, or a function that takes the cluster and returns one or several names.
    ``accept`` names the [risks](fault-injection.md#phases-of-an-experiment) that the fault may take.

    Everything is read on first use. With ``ephemeral`` the cluster and its objects are deleted after the run, so the
    journal holds only changes outside it.
    """

    running_test: RunningTest | None = None
    _is_in_once = False

    def _test(self) -> RunningTest:
        if self.running_test is None:
            raise no_test_error()
        return self.running_test

    # Measurements

    def traffic(
        self,
        target: object,
        path: str = "",
        namespace: str = "",
        *,
        port: int | str = 0,
        host: str = "",
        ca: str | Path | None = None,
        headers: Mapping[str, str] | None = None,
        expect: str = "",
        rate: float = 20.0,
        timeout: float = 2.0,
        standby: Self | None = None,
        tunnel: bool = False,
        protocol: str = "",
        request: bytes = b"",
        objective: str | None = None,
    ) -> AbstractContextManager[TrafficStats]:
        """Sends ``rate`` requests per second to a Service, a URL, a `pytest_k8sha.Target` or a function, and yields
        their results::

            with cluster.traffic("service/shop", objective="downtime <= 2s"):
                cluster.restart("deployment/shop")

        The end of the block raises `AssertionError` if the ``objective`` is missed. Without one, a failed request
        fails the test, unless the test reads the results. The test is inconclusive unless a fault or a change has
        [reached the target](fault-injection.md#what-counts-as-a-fault).

        The requests start before the block, and last until the pods that it replaced have terminated. After a
        rollout, they also cover the first ten seconds of each new pod, and a crash of one fails the test. With
        ``standby``, a request that this cluster does not answer goes to the same Service there.

        ``protocol`` is ``http`` or ``grpc``; by default it is detected from the Service and its pods. gRPC calls the
        health service, or the method that ``path`` names, such as ``/shop.Catalog/GetProduct``, with the serialized
        message ``request``.

        A function, plain or ``async``, takes no argument, and sends one request with
        [your own client](fault-injection.md#your-own-client). It fails if it raises, returns False, or has not returned
        after ``timeout`` seconds.

        Raises `Inconclusive` if requests fail before the block, or were not sent continuously, if the objective can
        be neither confirmed nor refuted, and if the standby never served.

        Each request to a Service is a GET on a new connection, to its load balancer or else to its node port. If the
        Service has no node port, or would pin one client to some of its pods, a temporary copy of the Service tracks
        its selector and port. With ``standby``, the first cluster has half of ``timeout`` to respond.

        If this machine cannot reach the nodes, as with Docker Desktop, or with ``tunnel=True``, the requests are
        tunnelled through the API server. The tunnel needs kube-proxy in iptables mode. Its errors count as failed
        requests, also while the API server is down.

        gRPC is detected if the port's ``appProtocol`` or name has the word ``grpc``, or if the pods have a gRPC probe
        on that port. A port that also answers HTTP with 2xx gets HTTP, unless ``path`` is one of its gRPC methods. The
        health check names the ``service`` of the pods' probe. ``request`` can have up to 16,000 bytes, and ``ca`` or
        port 443 selects TLS. Calls are not retried.
        """
        from pytest_k8sha.experiments.traffic.destination import TrafficSpec

        spec = TrafficSpec(
            target,
            rate=rate,
            timeout=timeout,
            objective=objective,
            path=path,
            namespace=namespace,
            port=port,
            host=host,
            ca=ca,
            headers=headers or {},
            expect=expect,
            standby=standby,
            tunnel=tunnel,
            protocol=protocol,
            request=request,
        )
        return must_enter("cluster.traffic", self._traffic(self._test(), spec))

    @contextmanager
    def _traffic(self, test: RunningTest, spec: TrafficSpec) -> Iterator[TrafficStats]:
        from pytest_k8sha.experiments.traffic.destination import Destination
        from pytest_k8sha.experiments.traffic.traffic import Traffic

        judge = test.judge
        spec = replace(spec, objective=test.with_marker_objective(spec.objective))

        with ExitStack() as stack:
            destination = Destination(self, spec, stack)
            for route in destination.routes:
                test.routes.append(route)
                stack.callback(test.routes.remove, route)

            not_ready = [cluster.await_applied() for cluster in (self, spec.standby) if cluster]
            traffic = Traffic(destination, judge, self.journal, test.new_sample_file())
            with traffic.running(not_ready) as users:
                try:
                    with self._measured_block():
                        yield users
                finally:
                    traffic.namespaces = test.namespaces_on(self)

    @contextmanager
    def _measured_block(self) -> Iterator[None]:
        """Wraps the body of a block of traffic or writes. The experiments of the marker ``chaos`` run at its end."""
        chaos = self._test().chaos
        is_left_to_marker = chaos.is_left_to_marker
        if is_left_to_marker and chaos.is_under_fault:
            raise UsageError(
                "the marker chaos injected its fault before this measurement started, which would miss it",
                remedy="add the fixture `chaos` to the test, and call chaos.run() inside this block",
            )

        yield
        if is_left_to_marker and chaos.pending:
            self.chaos.run()

    def writes(
        self,
        write: Callable[[Self, str, str], object] | Reference,
        read: Callable[[Self], object] | None = None,
        *,
        namespace: str = "",
        standby: Self | None = None,
        objective: str | None = None,
        rate: float = 20.0,
        timeout: float = 60.0,
        consumes: bool = False,
        allow: Collection[Literal["duplicates", "reordering"]] = (),
    ) -> Writes:
        """Sends up to ``rate`` writes per second during the block, and fails the test if a fault loses one::

            def write(cluster, key, value):
                cluster.request("service/shop", f"PUT /entries/{key}", value)

            def read(cluster):
                return cluster.request("service/shop", "GET /entries").json()

            with cluster.writes(write, read, objective="recovery <= 20s"):
                cluster.kill("deployment/shop")

        A write is acknowledged when ``write`` returns, unless the result is False, a failed command or an HTTP error.
        After a failed `execute`, it must return True. Several threads call it. Each call of ``read`` returns all keys
        and values, as a mapping or as pairs. Both may be ``async``. Instead of the functions, pass the workload or the
        custom resource of a database in ``namespace``, such as ``statefulset/db``.

        With ``consumes``, each call of ``read`` returns the next messages of a [queue](failover.md#queues), and none
        if it is empty. A duplicate fails the test, and so does another order in a queue, unless ``allow`` names it.

        ``objective`` takes [the clauses of `traffic`](failover.md#write-outages), and ``rpo <= 5s``, which allows the
        loss of the latest writes. The objective of the marker ``chaos`` applies only to traffic.

        The writes are read back from ``standby`` before the fault is undone, or else from this cluster at the end of
        the block. That cluster has ``timeout`` seconds to accept a new write. Without an RPO, a pass needs
        [evidence that the primary waits for the standby](failover.md#asynchronous-replication), for which a standby on
        kind is frozen briefly before the fault.

        Raises `AssertionError` if the objective is missed, and `Inconclusive` without an acknowledged write, a fault
        or a successful read.
        """
        from pytest_k8sha.experiments.writes.arguments import WritesSpec, WriteStores
        from pytest_k8sha.experiments.writes.result import Writes

        test = self._test()
        spec = WritesSpec(write, read, namespace, standby, timeout, consumes, allow)
        namespaces = partial(test.namespaces_with_fixtures, self)
        stores = WriteStores(self, spec, namespaces, test.databases_in)
        test.permit(self, "writes", Impact.EXERCISE)

        return Writes(
            stores.opened(),
            test.judge,
            objective=objective,
            rate=rate,
            timeout=timeout,
            around_block=self._measured_block(),
        )

    # Faults that are undone before the method returns

    @overload
    def kill(
        self, reference: Reference, namespace: str = "", *, members: None = None, **options: Any
    ) -> str: ...

    @overload
    def kill(
        self, reference: Reference, namespace: str = "", *, members: Members, **options: Any
    ) -> list[str]: ...

    def kill(  # type: ignore[misc]
        self,
        reference: Reference,
        namespace: str = "",
        *,
        members: Members | None = None,
        container: str = "",
        process: str = "",
        signal: str = "KILL",
        lose_data: bool = False,
        accept: Collection[str] = (),
    ) -> str | list[str]:
        """Sends SIGKILL to a container of one pod of a workload, and returns the pod's name. With ``members``, it hits
        those pods at once, and returns the list of their names::

            with cluster.traffic("service/shop") as users:
                cluster.kill("deployment/shop")
            assert users.downtime < 5

            cluster.kill("statefulset/db", members="leader", process="postgres", signal="INT")
            cluster.kill("statefulset/db", members="minority", lose_data=True)

        ``container`` defaults to the first. As after a crash, the pod keeps its volumes, also an ``emptyDir``. With
        ``lose_data``, the pod and its PersistentVolumeClaims are deleted, so it returns with empty volumes. If the
        provider cannot kill a container, the pod is deleted without a grace period.

        On kind, another ``signal`` goes to the container's main process, and any signal to all processes named
        ``process``. They must end. The kubelet starts a container again without its back-off, and no longer has the
        log of the previous one from the second restart on.
        """
        name = signal.upper().removeprefix("SIG")
        action = "signal" if process or name != "KILL" else "container-kill"
        if action == "signal":
            self.require_real_pods("kill")

        options: dict[str, Any] = {
            "container": container,
            "process": process,
            "signal": name,
            "accept": accept,
        }
        with self._pod_fault(
            "kill", action, reference, namespace, members, lose_data=lose_data, **options
        ) as names:
            return names[0] if members is None else names

    def delete_pods(
        self,
        reference: Reference,
        namespace: str = "",
        *,
        members: Members = 1,
        lose_data: bool = False,
        accept: Collection[str] = (),
    ) -> list[str]:
        """Deletes pods of a workload at once, with their grace period, and returns their names::

            cluster.delete_pods("statefulset/broker", members="all")

        With ``lose_data``, their PersistentVolumeClaims are deleted too.
        """
        options: dict[str, Any] = {"lose_data": lose_data, "accept": accept}
        with self._pod_fault(
            "delete_pods", "delete", reference, namespace, members, **options
        ) as names:
            return names

    def lose_power(
        self,
        reference: Reference,
        namespace: str = "",
        *,
        members: Members = 1,
        accept: Collection[str] = (),
    ) -> list[str]:
        """Ends the processes of pods at once, drops their writes that were not synced, and returns their names::

            with cluster.writes("statefulset/db"):
                cluster.lose_power("statefulset/db", members="all")

        The pods are replaced, so they also lose an ``emptyDir``. This needs a kind cluster with the option ``disk``,
        such as ``dev=kind,disk=4Gi``. See [power loss](fault-injection.md#power-loss).
        """
        with self._pod_fault(
            "lose_power", "power-loss", reference, namespace, members, accept=accept
        ) as names:
            return names

    def drain(
        self, reference: Reference, namespace: str = "", *, timeout: float = READY_TIMEOUT
    ) -> str:
        """Drains the worker with most of the workload's pods, and returns its name.

        For example::

            node = cluster.drain("deployment/shop")
        """
        with (
            self._nodes_of("drain", reference, namespace) as nodes,
            nodes.drained(timeout, is_block=False) as node,
        ):
            return node

    def lose_node(self, reference: Reference, namespace: str = "", *, seconds: float = 10.0) -> str:
        """Stops the worker with most of the workload's pods, and returns its name::

            node = cluster.lose_node("deployment/shop", seconds=5)

        The node stays down until ``seconds`` after the cluster has noticed it.
        """
        with (
            self._nodes_of("lose_node", reference, namespace) as nodes,
            nodes.lost("node", seconds) as node,
        ):
            return node

    def lose_zone(self, reference: Reference, namespace: str = "", *, seconds: float = 10.0) -> str:
        """Stops all nodes of a zone, as `lose_node` stops one.

        For example::

            cluster.lose_zone("deployment/shop", seconds=5)
        """
        with (
            self._nodes_of("lose_zone", reference, namespace) as nodes,
            nodes.lost("zone", seconds) as zone,
        ):
            return zone

    def lose_cluster(self, *, seconds: float = 5.0) -> None:
        """Freezes every process of a kind cluster for ``seconds``.

        For example::

            cluster = fleet["east"]
            with cluster.traffic("service/shop", standby=fleet["west"]) as users:
                cluster.lose_cluster(seconds=5)
            assert users.answered_by["west"] > 0

        To check the standby's data, use `cluster_lost`. When this call returns, the primary runs again, and may have
        sent the writes that a real loss would have destroyed.
        """
        with self._frozen_cluster("lose_cluster", seconds):
            pass

    def flood(
        self,
        reference: Reference,
        namespace: str = "",
        *,
        cpu: str = "250m",
        limit: str = "",
        seconds: float = 10.0,
    ) -> float:
        """Runs a noisy neighbour on each node of a workload, and returns the lowest CPU usage among them::

            with cluster.traffic("service/shop") as users:
                cluster.flood("deployment/shop", limit="400m", seconds=2)
            assert users.latency(0.99) < 0.5

        Each is a pod in another namespace that requests ``cpu`` and uses all the CPU that it gets, up to ``limit``.
        """
        from pytest_k8sha.experiments.faults.engines.flood import FloodEngine

        self.require_real_pods("flood")
        engine = FloodEngine(self, cpu, limit)
        with self._nodes_of("flood", reference, namespace) as nodes, nodes.flooded(engine, seconds):
            pass
        return engine.cores

    # Faults that last for a block

    @overload
    def pod_lost(
        self, reference: Reference, namespace: str = "", *, members: None = None, **options: Any
    ) -> AbstractContextManager[str]: ...

    @overload
    def pod_lost(
        self, reference: Reference, namespace: str = "", *, members: Members, **options: Any
    ) -> AbstractContextManager[list[str]]: ...

    def pod_lost(  # type: ignore[misc]
        self,
        reference: Reference,
        namespace: str = "",
        *,
        members: Members | None = None,
        lose_data: bool = False,
        accept: Collection[str] = (),
    ) -> AbstractContextManager[str | list[str]]:
        """Stops one pod of a workload, or the given pod, keeps it down during the block, and yields its name::

            with cluster.traffic("service/shop", objective="recovery <= 10s"):
                with cluster.pod_lost("deployment/shop") as pod:
                    print(pod, "is down")

        With ``members``, it stops those pods, and yields the list of their names. Kubernetes neither restarts nor
        replaces them. On kind the containers get SIGKILL, and on other clusters the kubelet stops them. On simulated
        nodes the pods are deleted.

        To keep the pod down, its containers get an invalid image name, which admission policies must allow. After the
        block it runs again with new containers. A pod with an ``emptyDir`` or another ephemeral volume is deleted
        instead, so its replacement starts without that data. With ``lose_data``, so are its PersistentVolumeClaims.

        At the end of the block, this and each other fault stays until running traffic has recovered, or has missed a
        time limit of its objective. That wait ends after 30 s, unless the objective allows more. If the block raises,
        the fault is undone at once. The test fails if the fault hits no pod of the workload. On a copy of a
        cluster, an empty block also fails if it leaves the workload without a ready pod.
        """
        options: dict[str, Any] = {"lose_data": lose_data, "accept": accept}
        is_empty = caller.opens_empty_block()
        fault = self._pod_fault(
            "pod_lost", "stop", reference, namespace, members, is_empty=is_empty, **options
        )

        @contextmanager
        def block() -> Iterator[str | list[str]]:
            with fault as names:
                yield names[0] if members is None else names

        return must_enter("cluster.pod_lost", block())

    def frozen(
        self,
        reference: Reference,
        namespace: str = "",
        *,
        members: Members = 1,
        container: str = "",
        process: str = "",
        accept: Collection[str] = (),
    ) -> AbstractContextManager[list[str]]:
        """Sends SIGSTOP to a container of pods on kind, or only to its processes named ``process``, and SIGCONT after
        the block. Yields the names of the pods::

            with cluster.writes("statefulset/db", objective="recovery <= 30s"):
                with cluster.frozen("statefulset/db", members="leader"):
                    pass

        Their connections stay open, and get no response. A liveness probe may restart a container meanwhile.
        """
        self.require_real_pods("frozen")
        options: dict[str, Any] = {"container": container, "process": process, "accept": accept}
        fault = self._pod_fault("frozen", "freeze", reference, namespace, members, **options)
        return must_enter("cluster.frozen", fault)

    def node_lost(self, reference: Reference, namespace: str = "") -> AbstractContextManager[str]:
        """Stops the worker with most of the workload's pods during the block, and yields its name::

            with cluster.node_lost("deployment/shop") as node:
                print(node, "is down")

        The block starts when the cluster has noticed the loss, which takes about 50 seconds. The node returns with
        its disks, but the pods of the workload and of the test lose their ``emptyDir`` volumes, as in `pod_lost`.
        """
        return self._node_block("node_lost", reference, namespace, lambda nodes: nodes.lost("node"))

    def zone_lost(self, reference: Reference, namespace: str = "") -> AbstractContextManager[str]:
        """Stops all nodes of a zone, as `node_lost` stops one, and yields the zone's name.

        For example::

            with cluster.zone_lost("deployment/shop") as zone:
                print(zone, "is down")
        """
        return self._node_block("zone_lost", reference, namespace, lambda nodes: nodes.lost("zone"))

    def node_drained(
        self, reference: Reference, namespace: str = "", *, timeout: float = READY_TIMEOUT
    ) -> AbstractContextManager[str]:
        """Drains the worker with most of the workload's pods, keeps it cordoned during the block, and yields its name::

            with cluster.node_drained("deployment/shop"):
                cluster.restart("deployment/shop")

        The block starts when the evicted pods are gone, and their replacements are ready or cannot start.
        """
        return self._node_block(
            "node_drained", reference, namespace, lambda nodes: nodes.drained(timeout)
        )

    def cluster_lost(self) -> AbstractContextManager[None]:
        """Freezes every process of a kind cluster during the block::

            with east.traffic("service/shop", standby=west, objective="recovery <= 10s"):
                with east.cluster_lost():
                    west.scale("deployment/shop", 3)

        Inside the block, each call to this cluster fails at once. Read the standby's data there: afterwards the
        primary runs again, and may send the writes that it had not yet replicated.
        """
        return must_enter("cluster.cluster_lost", self._frozen_cluster("cluster_lost", None))

    def cpu_flooded(
        self, reference: Reference, namespace: str = "", *, cpu: str = "250m", limit: str = ""
    ) -> AbstractContextManager[None]:
        """Runs a noisy neighbour on each node of a workload during the block, and for at least ten seconds::

            with cluster.traffic("service/shop", objective="p99 < 500ms"):
                with cluster.cpu_flooded("deployment/shop", limit="400m"):
                    pass

        Each is a pod in another namespace that requests ``cpu`` and uses all the CPU that it gets, up to ``limit``.
        """
        from pytest_k8sha.experiments.faults.engines.flood import FloodEngine

        self.require_real_pods("cpu_flooded")
        engine = FloodEngine(self, cpu, limit)
        return self._node_block(
            "cpu_flooded", reference, namespace, lambda nodes: nodes.flooded(engine)
        )

    def partitioned(
        self,
        reference: Reference | Cluster | None = None,
        namespace: str = "",
        *,
        members: Members | None = None,
        peer: Peer | None = None,
        direction: str = "both",
        accept: Collection[str] = (),
    ) -> AbstractContextManager[list[str]]:
        """Drops the packets between two sides during the block, and yields the names of the first side's pods or
        nodes. Clients still reach both::

            with cluster.partitioned("statefulset/db", members="leader"):  # from the other members
                pass
            with cluster.partitioned("statefulset/db", members="leader", peer=["statefulset/db", "apiserver"]):
                pass
            with cluster.partitioned("deployment/api", peer="statefulset/db", direction="egress"):
                pass
            with cluster.partitioned("zone/zone-b"):  # from the other zones
                pass

        Both sides are workloads or pods, zones, or clusters, as in ``east.partitioned(peer=west)``. Zones and clusters
        need kind. ``peer`` can be a list, and ``"apiserver"`` is the Kubernetes API server. Without ``peer``, the other
        side is the other members; if all are targets, each loses each other. ``members`` defaults to one for a
        partition between members, and otherwise to all. ``direction`` is ``"ingress"`` for the packets that the first
        side receives, or ``"egress"`` for those that it sends.

        A pod that replaces another takes its side, and gets the fault about a second after it starts.
        """
        fields = {"action": "partition", "direction": direction, "accept": accept}
        return self._network_fault("partitioned", reference, namespace, members, peer, fields)

    def delayed(
        self,
        reference: Reference | Cluster,
        latency: str,
        namespace: str = "",
        *,
        members: Members | None = None,
        peer: Peer | None = None,
        direction: str = "both",
        accept: Collection[str] = (),
    ) -> AbstractContextManager[list[str]]:
        """Delays each packet between two sides by ``latency``, and keeps their order. The sides are those of
        `partitioned`::

            with cluster.delayed("statefulset/broker", "100ms"):  # a round trip takes 200 ms longer
                cluster.kill("statefulset/broker")

        It needs no netem, but starts a privileged pod on each node, as `break_calls` does. Nested delays add up.
        """
        fields = {"action": "delay", "latency": latency, "direction": direction, "accept": accept}
        return self._network_fault("delayed", reference, namespace, members, peer, fields)

    def packets_lost(
        self,
        reference: Reference | Cluster,
        share: str,
        namespace: str = "",
        *,
        members: Members | None = None,
        peer: Peer | None = None,
        direction: str = "both",
        accept: Collection[str] = (),
    ) -> AbstractContextManager[list[str]]:
        """Drops a ``share`` of the packets in each direction at random. Otherwise it is like `delayed`::

            with cluster.packets_lost("deployment/api", "20%", peer="statefulset/db"):
                pass

        A share below about 0.2% is too small to be measured reliably.
        """
        fields = {"action": "loss", "loss": share, "direction": direction, "accept": accept}
        return self._network_fault("packets_lost", reference, namespace, members, peer, fields)

    def _network_fault(
        self,
        verb: str,
        reference: Reference | Cluster | None,
        namespace: str,
        members: Members | None,
        peer: Peer | None,
        fields: dict[str, Any],
    ) -> AbstractContextManager[list[str]]:
        from pytest_k8sha.api import network

        self._test().permit(self, verb, Impact.DISRUPT)
        workload_of = partial(self._members_of, namespace=namespace)
        block = network.injected(self, verb, workload_of, reference, members, peer, **fields)
        return must_enter(f"cluster.{verb}", block)

    @contextmanager
    def _pod_fault(
        self,
        verb: str,
        action: str,
        reference: Reference,
        namespace: str,
        members: Members | None,
        *,
        is_empty: bool = False,
        **options: Any,
    ) -> Iterator[list[str]]:
        """Runs an ``action`` of experiment files on members of a workload, and yields their names. ``verb`` names the
        calling method."""
        from pytest_k8sha.experiments.faults.blocks import pods
        from pytest_k8sha.experiments.faults.blocks.members import validate

        self._test().permit(self, verb, Impact.DISRUPT)
        spec = pods.spec_of(verb, action, **options)
        validate(members)

        with never_skipped(verb):
            workload = self._members_of(reference, namespace)
            with pods.injected(workload, members or 1, spec, is_empty=is_empty) as names:
                yield names

    def _members_of(self, reference: Reference, namespace: str) -> WorkloadMembers:
        from pytest_k8sha.experiments.faults.blocks.members import WorkloadMembers

        workload = self._ready_workload(reference, namespace)
        where = workload["metadata"].get("namespace", "")
        return WorkloadMembers(self, workload, partial(self._test().databases_in, self, where))

    @contextmanager
    def _nodes_of(
        self, verb: str, reference: Reference, namespace: str, *, is_block_empty: bool = False
    ) -> Iterator[NodeFaults]:
        """Yields the injector of a fault on the nodes of a workload. ``verb`` names the calling method in errors."""
        from pytest_k8sha.experiments.faults.blocks.nodes import NodeFaults

        test = self._test()
        test.permit(self, verb, Impact.DISRUPT)
        with never_skipped(verb):
            yield NodeFaults(self._members_of(reference, namespace), test.routes, is_block_empty)

    def _node_block[T](
        self,
        verb: str,
        reference: Reference,
        namespace: str,
        inject: Callable[[NodeFaults], AbstractContextManager[T]],
    ) -> AbstractContextManager[T]:
        is_empty = caller.opens_empty_block()

        @contextmanager
        def block() -> Iterator[T]:
            with (
                self._nodes_of(verb, reference, namespace, is_block_empty=is_empty) as nodes,
                inject(nodes) as value,
            ):
                yield value

        return must_enter(f"cluster.{verb}", block())

    @contextmanager
    def _frozen_cluster(self, verb: str, seconds: float | None) -> Iterator[None]:
        """Freezes all nodes for ``seconds``, or else during the block."""
        from pytest_k8sha.experiments.faults.blocks.lost_cluster import cluster_freeze
        from pytest_k8sha.experiments.faults.experiment import running_on

        self._test().permit(self, verb, Impact.DISRUPT)
        with never_skipped(verb):
            if not running_on(self):
                self.await_applied()

            experiment = cluster_freeze(self)
            with experiment.announced(f"{self.name} is lost", is_block=seconds is None):
                yield
                experiment.hold(seconds or 0.0)

    def _ready_workload(self, reference: Reference, namespace: str) -> Object:
        from pytest_k8sha.experiments.faults.experiment import running_on

        target = self._target(reference, namespace)
        if running_on(self):  # that fault may keep it from being ready
            return target.get()

        # The StatefulSet that the test has just applied may not have created this pod yet.
        is_pod = resolve(self.client, target.kind).kind == "Pod"
        pod = target.find() if is_pod else None
        if is_pod and pod is None:
            self.await_applied()

        workload = self.wait(pod or target.get())  # a misspelt name is reported at once
        self.await_applied()
        return workload

    @property
    def chaos(self) -> Chaos:
        """The fixture `chaos` for this cluster, in a test that uses `fleet`: ``west.chaos.run("pod-kill.yaml")``."""
        from pytest_k8sha.api.chaos import chaos_on

        test = self._test()
        test.require_request()
        # A test with the fixture or the marker has the cluster to itself already.
        if not (test.chaos.has_fixture or test.chaos.wanted.paths):
            test.permit(self, "chaos", Impact.DISRUPT)
        return chaos_on(self, test)

    # Calls and connections

    def break_calls(
        self, fault: str, *further: str, namespace: str = ""
    ) -> AbstractContextManager[None]:
        """Breaks the calls from one workload to one Service or outside address during the block::

            with cluster.traffic("service/shop") as users:
                with cluster.break_calls("shop -> recommendations hang"):
                    time.sleep(5)
            assert users.failed == 0

        The fault is ``refuse``, ``hang``, ``delay 2s`` or ``status 503``. It can also select single calls: with
        ``orders -> payments POST /charges call 1 drop-response``, the server handles the first such request, and its
        response is lost. Raises `Inconclusive` if a fault affected no call.

        Each fault counts calls from its own start, and each pod of the caller counts its own. If several faults select
        one call, ``call N`` takes precedence over ``from call N``, and that over an operation alone.

        - Either kind of status works with HTTP/1.1, HTTP/2 and gRPC: an HTTP client gets 404 for ``NOT_FOUND``, and a
          gRPC client gets ``UNAVAILABLE`` for 503.
        - With HTTP/2, a fault on selected calls and ``drop-response`` affect only the stream of the call. In place of a
          reset, a gRPC client gets ``UNAVAILABLE``, which it retries only if its retry policy says so.
        - With plain TCP, ``drop-response`` drops the next reply on the connection, which may be that to a database
          login. With TLS it has no effect. A connection after an HTTP ``Upgrade``, such as a WebSocket, counts as plain
          TCP.
        - A dropped response that has not ended 5 s after its headers, such as a subscription, is cut off.
        - An outside host is matched by the addresses that the cluster's DNS first returns for it.
        - A new pod gets the fault within about a second.

        ``refuse``, ``hang`` and ``delay`` on all calls to a target also affect the connections that are already open.
        Every other fault closes those, and so does the end of the proxy. Each time, a client that does not watch its
        idle connections gets one error.

        The proxy accepts a connection before the server does. A server that is down then resets it instead of refusing
        it, and a missing connect timeout is not found.
        """
        from pytest_k8sha.api import calls

        block = calls.broken(self._test(), self, (fault, *further), namespace)
        return must_enter("cluster.break_calls", block)

    def observe_calls(self, namespace: str = "") -> AbstractContextManager[set[str]]:
        """Records the TCP connections of the test's workloads, and adds them to the dependency map::

            with cluster.observe_calls() as calls, cluster.forward("service/api") as url:
                urllib.request.urlopen(url)
            assert "api -> db" in calls

        After the block, ``calls`` has an entry for each dependency.

        An outside address is named by its HTTP ``Host`` header, its TLS server name, or an ExternalName Service, and
        otherwise by its IP address. Before the proxy reports a path, it replaces each segment that is not made of plain
        words with ``*``. An id that looks like a word, as in ``/users/ann``, is kept.
        """
        from pytest_k8sha.api import calls

        return must_enter("cluster.observe_calls", calls.observed(self._test(), self, namespace))

    def can_reach(
        self,
        source: Reference,
        target: Reference,
        namespace: str = "",
        *,
        source_namespace: str = "",
        port: int | str = 0,
        timeout: float = READY_TIMEOUT,
    ) -> ReachResult:
        """Opens TCP connections from inside a workload's pod to a Service, a workload or a pod::

            assert cluster.can_reach("deployment/api", "service/db")
            assert not cluster.can_reach("deployment/shop", "service/db")

        The result is true if every port of the target accepts them, and false if none does. ``port`` selects one
        port, by number or name. Both ends are in ``namespace``, unless ``source_namespace`` is given. Each has
        ``timeout`` seconds to become ready.

        The connections come from an ephemeral container, so the image needs no shell. Raises `Inconclusive` if only
        some ports are open, if the target answers nobody, or if the source cannot send.
        """
        return self._probe_reach(
            source,
            target,
            namespace,
            source_namespace=source_namespace or namespace,
            port=port,
            timeout=timeout,
        )

    def _probe_reach(
        self,
        source: Any,
        target: Reference,
        namespace: str,
        *,
        source_namespace: str = "",
        port: int | str,
        timeout: float,
    ) -> ReachResult:
        from pytest_k8sha.experiments.connections.reach.trial import ReachSpec, can_reach

        test = self._test()
        self.require_real_pods("can_reach")
        spec = ReachSpec(source, target, namespace, port, timeout, source_namespace)
        try:
            result = can_reach(self, spec)
        except (NotEvaluated, RequestError, WaitFailed, WaitTimeout) as error:
            # For NotEvaluated, pytest would skip the test, and CI would stay green.
            raise Inconclusive(f"the connection could not be tested: {error}") from None
        except K8shaError as error:
            raise error.with_traceback(None) from None

        test.results.append(result)
        return result

    def address(self, reference: Reference, port: int | str = 0, namespace: str = "") -> str:
        """Returns ``HOST:PORT``, at which the pods of another cluster reach a Service::

            cluster.apply("shop.yaml")
            fleet["west"].apply("client.yaml", shop=cluster.address("service/shop"))

        That is its load balancer, or else its node port. On a kind cluster, a Service that has neither gets a
        NodePort Service beside it, until the calling test or fixture ends. ``port`` defaults to the first TCP port.
        It does not wait for the Service's pods.

        On an existing cluster, you must expose the Service yourself.
        """
        from pytest_k8sha.experiments.traffic.service_address import ServiceAddress

        self.require_real_pods("address")
        test = self._test()
        service = self.get(reference, namespace)
        # The test reads through this address with its own client, which the guard does not see.
        self.guard.unread.pop(service["metadata"]["namespace"], None)

        scope = test.scope
        address = ServiceAddress(self, service, port)
        key = (id(scope), service["metadata"]["uid"], address.entry["port"])
        if key not in test.addresses:
            stack = ExitStack()
            stack.enter_context(address.exposed())
            test.addresses[key] = address
            stack.callback(test.addresses.pop, key, None)
            scope.addfinalizer(stack.close)
        return test.addresses[key].text

    # Backups

    def backup(
        self, namespace: str = "", *, method: str = "", timeout: float = 300.0
    ) -> NamespaceBackup:
        """Backs up the objects of a namespace, and the data of its volumes::

            backup = fleet["east"].backup()
            fleet["west"].restore(backup)

        It uses the cluster's Velero if it has one, and otherwise a built-in copy, which reads the volumes of kind
        clusters. ``method`` forces ``"velero"`` or ``"copy"``. It first waits for the workloads that the test has
        applied. The test fails if it does not restore the backup. Afterwards the backup is deleted, unless its
        restore has failed, or it may be the only copy of a namespace that the run did not create.

        Raises `AssertionError` if the backup fails or lacks the data of a claim, and `Inconclusive` if the
        namespace is empty.
        """
        from pytest_k8sha.api.backups import ClusterBackups

        return ClusterBackups(self._test(), self).backup(namespace, method, timeout)

    def restore(
        self,
        backup: NamespaceBackup,
        namespace: str = "",
        *,
        timeout: float = 300.0,
        isolated: bool = True,
        allow_kinds: Sequence[str] = (),
    ) -> str:
        """Restores a backup of any cluster, waits until its workloads are ready, and returns the namespace::

            backup = cluster.backup()
            cluster.delete_namespace(cluster.namespace)
            cluster.restore(backup)

        ``namespace`` defaults to that of the backup, and is created if it does not exist. The volumes have their
        data before the application starts.

        The copy of a namespace that the run did not create gets only the kinds that are known to have no effect
        outside it, and those in ``allow_kinds``, such as ``["Job", "Cluster.postgresql.cnpg.io"]``. Its pods can
        connect only to each other and to DNS, unless ``isolated`` is false.

        Raises `UsageError` if an object of the backup still exists there, and `AssertionError` if an object, a
        claim, a workload or a Service does not come back. Raises `Inconclusive` if the pods cannot be isolated.
        The test is also inconclusive if all claims were empty, or if it does not check the restored data.
        """
        from pytest_k8sha.api.backups import ClusterBackups

        kinds = [allow_kinds] if isinstance(allow_kinds, str) else allow_kinds
        backups = ClusterBackups(self._test(), self)
        return backups.restore(backup, namespace, timeout, isolated=isolated, allow_kinds=kinds)

    def fill(
        self,
        reference: Reference,
        path: str,
        namespace: str = "",
        *,
        container: str = "",
        size: str | int = "1Mi",
    ) -> str:
        """Adds a file of random bytes to a directory of a pod, and returns the directory's `checksum`::

            written = cluster.fill("pod/db-0", "/data")
            cluster.restart("statefulset/db")
            assert cluster.checksum("pod/db-0", "/data") == written

        ``container`` defaults to the one that mounts the directory. On kind, its image needs no shell.
        """
        from pytest_k8sha.experiments.backups.volumes.pod_directory import PodDirectory

        self.require_real_pods("fill")
        pod = self._running_pod(self._target(reference, namespace))
        directory = PodDirectory(self, pod, path, container)
        directory.fill(size)
        return directory.checksum()

    def checksum(
        self, reference: Reference, path: str, namespace: str = "", *, container: str = ""
    ) -> str:
        """Returns one SHA-256 of the names and contents of the files below a directory of a pod::

            assert cluster.checksum("pod/db-0", "/data") == cluster.checksum("pod/db-1", "/data")

        Raises `AssertionError` if there is no file, because two empty volumes would be equal.
        """
        from pytest_k8sha.experiments.backups.volumes.pod_directory import PodDirectory

        self.require_real_pods("checksum")
        pod = self._running_pod(self._target(reference, namespace))
        with PodRead(self.guard, pod["metadata"]["namespace"]):
            return PodDirectory(self, pod, path, container).checksum()

    # Checks

    def check(self, check_id: str, *further_ids: str, namespace: str = "") -> None:
        """Runs checks of the suites. Workload checks evaluate the namespaces of this test::

            cluster.apply("shop.yaml")
            cluster.check("AVL-PDB-001")

        Raises `AssertionError` with the findings, and `Inconclusive` for any other verdict than *passed*.

        Tenancy, control-plane and backup checks evaluate the same subjects as in their suite.
        """
        self._test().run_checks(self, (check_id, *further_ids), namespace, ())

    def check_databases(self, namespace: str = "", *, without: Collection[str] = ()) -> None:
        """Runs every database check, with its experiment, on the databases of a namespace::

            cluster.check_databases("shop", without=["AVL-DBS-011"])

        By default it takes the databases of this test. ``without`` names the checks to leave out. Raises the errors
        of `check`.
        """
        unknown = sorted(set(without) - set(DATABASE_CHECKS))
        if unknown:
            raise UsageError(
                "`without` names no database check",
                value=", ".join(unknown),
                allowed=DATABASE_CHECKS,
            )

        ids = tuple(check_id for check_id in DATABASE_CHECKS if check_id not in without)
        if not ids:
            raise UsageError("`without` leaves no check to run", value=", ".join(without))

        self._test().run_checks(self, ids, namespace, prefixes_of(Tag.NOT_FOR_EVERY_DATABASE))

    # Set-up, and what the operations of kubectl tell the test

    def once[T](self, name: str, setup: Callable[[], T]) -> T:
        """Calls ``setup`` once per run on this cluster, and returns its result in every xdist worker::

            def install():
                cluster.apply("shop.yaml")
                return cluster.namespace

            shop_namespace = cluster.once("shop", install)

        The result is passed as JSON. Inside ``setup``, the default namespace lasts until the run ends, and has the
        same name on all clusters. If ``setup`` failed, later calls raise `Inconclusive`.
        """
        from pytest_k8sha.api.shared_setup import run_once

        fleet = self.running_test.clusters if self.running_test else [self]
        result, uses = run_once(self, fleet, name, partial(self._set_up, setup))
        if self.running_test:
            for cluster_name, namespace in uses:
                self.running_test.note_use(cluster_name, namespace)
        return result

    def _set_up[T](self, setup: Callable[[], T]) -> tuple[T, list[NamespaceUse]]:
        """Calls the function of `once`, and returns its result and the namespaces that it used. What it applies to a
        tenant's namespace is not undone after the test."""
        running_setups = self.running_test.once_uses if self.running_test else []
        uses = set[NamespaceUse]()
        running_setups.append(uses)

        was_in_once = self._is_in_once
        self._is_in_once = True
        try:
            return setup(), sorted(uses)
        finally:
            self._is_in_once = was_in_once
            running_setups.pop()

    def await_applied(self) -> str:
        # A workload that is not ready is no error, since a test may apply a broken one on purpose.
        test = self.running_test
        return test.await_applied(self) if test and test.request else ""

    def await_before_forward(self, timeout: float) -> None:
        test = self.running_test
        if test is None:
            return

        deadline = clock.Deadline(timeout)
        test.await_backends(self, timeout)

        # The application may call the other clusters whose addresses the test has asked for.
        for address in list(test.addresses.values()):  # a copy, because another thread may add one
            if address.cluster.name != self.name:
                test.await_backends(address.cluster, deadline.left)
                address.await_routing()

    def note_namespace(self, namespace: str) -> None:
        if self.running_test:
            self.running_test.note_namespace(self, namespace)

    def note_forward(self, pod: Object) -> None:
        if self.running_test:
            self.running_test.note_forward(self, pod)

    def _note_result(self, result: YesOrNo) -> None:
        if self.running_test:
            self.running_test.results.append(result)

    def _before_apply(self, resource: Resource, name: str, namespace: str) -> None:
        if self.running_test and not self._is_in_once:
            self.running_test.before_apply(self, resource, name, namespace)
