"""The cluster methods that test whether a service survives: traffic, faults and checks.

Probes, experiments and suites depend on `Cluster`, so the plugin injects them as a `RunningTest`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, Self

from pytest_k8sha.clusters.methods.outside_test import no_test_error
from pytest_k8sha.clusters.verbs.references import resolve
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.clusters.verbs.verbs import Verbs
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from collections import Counter
    from contextlib import AbstractContextManager

    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

DATABASE_CHECKS = tuple(f"AVL-DBS-{number:03}" for number in (1, 6, 7, 5, 2, 3, 8, 9, 10, 11))
"""The checks of `ResilienceVerbs.check_databases`. Those without a fault come first."""

_NOT_FOR_EVERY_DATABASE = ("AVL-DBS-006", "AVL-DBS-007")
"""A database may have no read-only member, and no Service for only writes or only reads."""


class TrafficStats(Protocol):
    """The results of the requests of `traffic`. Times are upper bounds in seconds, and infinite if requests failed
    until a fault was undone.

    For example::

        with cluster.traffic("service/shop") as users:
            cluster.restart("deployment/shop")
        assert users.failed == 0

    The block starts when the workloads behind the Service are rolled out, and requests have succeeded for one second.
    After it, the traffic continues until rollouts are complete, old pods have terminated, and three more seconds have
    passed. If requests still fail, it continues for up to one more minute.

    A redirect counts as a failure. Requests that fail after a fault is undone, as in a failback, add to the downtime,
    and their recovery is timed from the undo. An objective for ``recovery`` needs a fault in the block, or a change to
    the test's pods or Services. For a limit below 2 s, the default ``timeout`` and ``rate`` are adapted.

    The result is inconclusive if the sending process died, 10% of the requests were sent late, or none was sent for one
    second. Without an objective, printing the results does not count as reading them.

    If the test's fault begins outside the block, the objective is inconclusive.
    """

    @property
    def sent(self) -> int:
        """The number of requests."""

    @property
    def failed(self) -> int:
        """The number of requests that timed out, had no 2xx status, or lacked the expected text. A gRPC call needs
        the status OK, and a health check also SERVING."""

    @property
    def downtime(self) -> float:
        """The total time without a successful request."""

    @property
    def recovery(self) -> float:
        """The time from a fault until requests succeeded consistently; infinite if they never did."""

    @property
    def answered_by(self) -> Counter[str]:
        """With a standby: the number of successful requests by cluster name."""

    def latency(self, share: float = 0.99) -> float:
        """Returns the latency at this quantile, such as 0.99 for p99."""


@dataclass(frozen=True)
class TrafficSpec:
    """The arguments of `ResilienceVerbs.traffic`."""

    target: Any
    path: str
    namespace: str
    port: int | str
    host: str
    ca: str | Path | None
    headers: Mapping[str, str]
    expect: str
    rate: float
    timeout: float
    standby: Any
    tunnel: bool
    protocol: str = ""
    request: bytes = b""
    objective: str | None = None


class FaultInjector(Protocol):
    """`pytest_k8sha.experiments.faults.blocks.faults.WorkloadFaults`."""

    def kill(self, workload: Object, container: str) -> str: ...
    def drain(self, workload: Object, timeout: float) -> str: ...
    def lose_nodes(self, workload: Object, domain: str, seconds: float) -> str: ...
    def lose_cluster(self, seconds: float) -> None: ...
    def flood(self, workload: Object, resources: Object, seconds: float) -> float: ...


class RunningTest(Protocol):
    """`pytest_k8sha.plugin.fixture_support.running_test.ClusterInTest`."""

    def traffic(self, spec: TrafficSpec) -> AbstractContextManager[TrafficStats]: ...
    def faults(self, verb: str) -> AbstractContextManager[FaultInjector]: ...
    def break_calls(
        self, faults: tuple[str, ...], namespace: str
    ) -> AbstractContextManager[None]: ...
    def observe_calls(self, namespace: str) -> AbstractContextManager[set[str]]: ...
    def check(
        self, ids: tuple[str, ...], namespace: str, optional: Collection[str] = ()
    ) -> None: ...


def cpu_resources(request: str, limit: str) -> Object:
    """Returns the resources of a container. An empty ``limit`` means none."""
    return {"requests": {"cpu": request}, "limits": {"cpu": limit} if limit else {}}


class ResilienceVerbs(Verbs):
    """The methods of `Cluster` that send traffic, inject faults and run checks.

    They first wait for the workloads that the test has applied. A fault needs its own workload to be ready, and
    returns after it is undone and the workload is ready again. It needs the impact ceiling *disrupt*, and raises
    `Inconclusive` if its effect was not measured.
    """

    running_test: RunningTest | None = None
    await_applied: Callable[[], str] = staticmethod(lambda: "")
    """Waits for the workloads that the running test has applied, and describes those that did not become ready."""

    def _test(self) -> RunningTest:
        if self.running_test is None:
            raise no_test_error()
        return self.running_test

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
        """Sends ``rate`` requests per second to a Service, a URL or a `pytest_k8sha.Target`, and yields their
        results::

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

        Raises `Inconclusive` if requests fail before the block, or were not sent continuously, if the objective can
        be neither confirmed nor refuted, and if the standby never served.

        Each request is a GET on a new connection, to the Service's load balancer or else to its node port. If the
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
        spec = TrafficSpec(
            target,
            path,
            namespace,
            port,
            host,
            ca,
            headers or {},
            expect,
            rate,
            timeout,
            standby,
            tunnel,
            protocol,
            request,
            objective,
        )
        return self._test().traffic(spec)

    def kill(self, reference: Reference, namespace: str = "", *, container: str = "") -> str:
        """Sends SIGKILL to a container of one pod of a workload, and returns the pod's name::

            with cluster.traffic("service/shop") as users:
                cluster.kill("deployment/shop")
            assert users.downtime < 5

        It takes the ready pod with the fewest restarts; write ``pod/NAME`` for a certain one. ``container`` defaults
        to the first. As after a crash, the pod keeps its ``emptyDir``, which `pod_lost` destroys. If the provider
        cannot kill a container, the pod is deleted without a grace period.
        """
        with self._test().faults("kill") as faults:
            return faults.kill(self._ready_workload(reference, namespace), container)

    def drain(
        self, reference: Reference, namespace: str = "", *, timeout: float = READY_TIMEOUT
    ) -> str:
        """Drains the worker with most of the workload's pods, and returns its name.

        For example::

            node = cluster.drain("deployment/shop")
        """
        with self._test().faults("drain") as faults:
            return faults.drain(self._ready_workload(reference, namespace), timeout)

    def lose_node(self, reference: Reference, namespace: str = "", *, seconds: float = 10.0) -> str:
        """Stops the worker with most of the workload's pods, and returns its name::

            node = cluster.lose_node("deployment/shop", seconds=5)

        The node stays down until ``seconds`` after the cluster has noticed it.
        """
        with self._test().faults("lose_node") as faults:
            return faults.lose_nodes(self._ready_workload(reference, namespace), "node", seconds)

    def lose_zone(self, reference: Reference, namespace: str = "", *, seconds: float = 10.0) -> str:
        """Stops all nodes of a zone, as `lose_node` stops one.

        For example::

            cluster.lose_zone("deployment/shop", seconds=5)
        """
        with self._test().faults("lose_zone") as faults:
            return faults.lose_nodes(self._ready_workload(reference, namespace), "zone", seconds)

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
        with self._test().faults("lose_cluster") as faults:
            self.await_applied()
            faults.lose_cluster(seconds)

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
        self.require_real_pods("flood")
        resources = cpu_resources(cpu, limit)
        with self._test().faults("flood") as faults:
            return faults.flood(self._ready_workload(reference, namespace), resources, seconds)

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
        return self._test().break_calls((fault, *further), namespace)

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
        return self._test().observe_calls(namespace)

    def check(self, check_id: str, *further_ids: str, namespace: str = "") -> None:
        """Runs checks of the suites. Workload checks evaluate the namespaces of this test::

            cluster.apply("shop.yaml")
            cluster.check("AVL-PDB-001")

        Raises `AssertionError` with the findings, and `Inconclusive` for any other verdict than *passed*.

        Tenancy, control-plane and backup checks evaluate the same subjects as in their suite.
        """
        self._test().check((check_id, *further_ids), namespace)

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

        self._test().check(ids, namespace, _NOT_FOR_EVERY_DATABASE)

    def _ready_workload(self, reference: Reference, namespace: str) -> Object:
        # The StatefulSet that the test has just applied may not have created this pod yet.
        target = self._target(reference, namespace)
        is_pod = resolve(self.client, target.kind).kind == "Pod"
        pod = target.find() if is_pod else None
        if is_pod and pod is None:
            self.await_applied()

        workload = self.wait(pod or target.get())  # a misspelt name is reported at once
        self.await_applied()
        return workload
