"""The common cluster operations, named as in `kubectl`. They are methods of `pytest_k8sha.Cluster`."""

from __future__ import annotations

import math
import shlex
import sys
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import simulated_nodes
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.clusters.kube.streaming.forward import Forward
from pytest_k8sha.clusters.verbs import command as kubectl
from pytest_k8sha.clusters.verbs import conditions, container_logs
from pytest_k8sha.clusters.verbs.http_exchange import HttpExchange
from pytest_k8sha.clusters.verbs.http_messages import (
    PodRequest,
    RequestFailed,
    Response,
    describe_body,
    expected_statuses,
)
from pytest_k8sha.clusters.verbs.http_proxy import HttpProxy
from pytest_k8sha.clusters.verbs.pods import own_pods, pods_of
from pytest_k8sha.clusters.verbs.port_forward import HOST, PortForward
from pytest_k8sha.clusters.verbs.ports import endpoint, is_running
from pytest_k8sha.clusters.verbs.restartable import require_restartable
from pytest_k8sha.clusters.verbs.restored_reads import PodRead, is_health_check
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.clusters.verbs.wait_verb import WaitVerb
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import caller
from pytest_k8sha.core.assertions.blocks import must_enter
from pytest_k8sha.core.errors import ClusterLost, UsageError
from pytest_k8sha.core.kubernetes.events import last_seen
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, value_at
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.verbs.references import ObjectName, Reference
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

RESTARTED = "kubectl.kubernetes.io/restartedAt"
_SHELL_OPERATORS = frozenset({"|", "||", "&&", ">", ">>", "<", "2>&1"})


class Verbs(WaitVerb):
    """The methods of `Cluster` that kubectl also has.

    Each takes TYPE/NAME, such as ``deployment/shop``, or an object that `apply` returned. ``namespace`` defaults to
    the test's namespace. They raise the client's errors, and a failed wait reports what blocks it.
    """

    def kubectl(
        self,
        *arguments: str,
        namespace: str = "",
        stdin: bytes | None = None,
        timeout: float = 60.0,
    ) -> Any:
        """Runs `kubectl` with a command line or with separate arguments::

            pods = cluster.kubectl("get pods -l app=shop")["items"]
            text = cluster.kubectl("describe", "deployment/shop")

        Returns dictionaries if the command can print JSON, otherwise text.

        It passes the cluster and the test's namespace in ``KUBECONFIG``, so plugins work, and so do files whose objects
        name another namespace. If the cluster outlives the run, or its impact ceiling is below *disrupt*, ``exec``,
        ``attach``, ``cp`` and ``port-forward`` are refused. Use `execute` and `forward` instead.
        """
        if self.guard.is_lost:
            raise ClusterLost(self.name, method="kubectl", path="")

        verb = kubectl.split(arguments)[:1]
        if (
            verb
            and verb[0] in kubectl.TO_KUBELET
            and not self.capabilities.missing(["nodes:simulated"])
        ):
            self.require_real_pods(f"kubectl {verb[0]}")

        def default_namespace() -> str:
            in_test = self.test_namespace is not None and self.ceiling >= Impact.EXERCISE
            return namespace or (self.namespace if in_test else self.bound_namespace)

        return kubectl.run(
            self.client,
            arguments,
            kubeconfig=self.kubeconfig,
            namespace=default_namespace,
            stdin=stdin,
            timeout=timeout,
        )

    def get(self, reference: Reference, namespace: str = "") -> Object:
        """Returns the current state of an object.

        For example::

            replicas = cluster.get("deployment/shop")["spec"]["replicas"]
        """
        return self._target(reference, namespace).get()

    def delete(
        self, reference: Reference, namespace: str = "", *, timeout: float = READY_TIMEOUT
    ) -> None:
        """Deletes an object, and waits until it is gone::

            cluster.delete("deployment/shop")

        With ``timeout=0`` it does not wait.
        """
        target = self._target(reference, namespace)
        if (target.resource.kind.kind, target.namespace, target.name) in self.deleted_in_teardown:
            return

        obj = target.get()
        target.resource.delete(target.name, target.namespace)
        if timeout:
            self._wait(target, conditions.deletion_of(obj), timeout)

    def pods(
        self, reference: Reference, namespace: str = "", *, wait_ready: bool = True
    ) -> list[Object]:
        """Returns the pods of a workload, a Job or a Service by name, without those that are being deleted::

            for pod in cluster.pods("deployment/shop"):
                assert cluster.execute(pod, "cat /etc/hostname")

        It first waits for the workloads that the test has applied, unless ``wait_ready`` is false. Raises
        ``AssertionError`` if there is no pod, unless the workload is scaled to zero.
        """
        target = self._target(reference, namespace)
        if wait_ready:
            self.await_before_forward(READY_TIMEOUT)

        obj = target.get()
        pods = own_pods(self.client, obj)

        # A loop over no pods would assert nothing.
        if not pods and value_at(obj, "spec.replicas") != 0:
            raise AssertionError(f"{target} has no pod on cluster {self.name}")
        return pods

    def execute(
        self,
        reference: Reference,
        command: str | Sequence[str],
        namespace: str = "",
        *,
        container: str = "",
        stdin: bytes = b"",
        timeout: float = 30.0,
    ) -> ExecResult:
        """Runs a command in a pod of the object, and returns ``code``, ``stdout`` and ``stderr``::

            result = cluster.execute("deployment/shop", "cat /etc/hostname")
            assert result, result.stderr

        A string is split using shell syntax, but no shell runs, so operators such as ``>`` are refused. The result is
        false if the command failed. ``stdout_bytes`` has binary output.
        """
        self.require_real_pods("execute")
        argv = _command_arguments(command)
        pod = self._running_pod(self._target(reference, namespace))
        name, place = name_of(pod), namespace_of(pod)
        with PodRead(self.guard, place):
            return execute(
                self.client, name, place, argv, container=container, stdin=stdin, timeout=timeout
            )

    def logs(
        self,
        reference: Reference,
        namespace: str = "",
        *,
        container: str = "",
        previous: bool = False,
        tail: int | None = None,
        since: float | None = None,
    ) -> str:
        """Returns the container logs of an object's pods, pod by pod::

            assert "Traceback" not in cluster.logs("deployment/shop", tail=100)

        ``tail`` limits them to the last lines, and ``since`` to the last seconds. ``previous`` selects the logs
        from before the last restart. Raises ``AssertionError`` if no container has started.

        It needs nodes that run pods. On simulated nodes, error messages and diagnostics request no logs either.
        """
        self.require_real_pods("logs")
        target = self._target(reference, namespace)
        obj = target.get()
        pods = pods_of(self.client, obj)
        if container:
            container_logs.require_container(container, obj, pods)

        query = {
            "tailLines": tail,
            "sinceSeconds": since and max(1, round(since)),
            "previous": previous or None,
        }

        logs = []
        for pod in pods:
            for name in container_logs.containers_of(pod, container, restarted=previous):
                logs.append(container_logs.read(self.client, pod, name, **query))

        # A test that asserts the absence of an error would pass.
        is_test = not caller.is_internal(sys._getframe(1))  # noqa: SLF001 - documented, despite its name
        if is_test and not (logs or previous or caller.is_printing()):
            raise AssertionError(
                f"{target} has no log, because none of its containers has started; wait for it first"
            )
        return "".join(logs)

    def events(self, reference: Reference | None = None, namespace: str = "") -> list[Object]:
        """Returns the events of a namespace or of one object, oldest first.

        For example::

            reasons = [event["reason"] for event in cluster.events("deployment/shop")]
        """
        if reference is None:
            where = namespace or self.namespace
            name = ""
        else:
            target = self._target(reference, namespace)
            where = target.namespace or "default"
            name = target.name

        fields = f"involvedObject.name={name}" if name else None
        events = self.client.resource("v1", "Event").list(where, fields=fields)
        if reference is not None:
            kind = target.resource.kind.kind
            events = [event for event in events if event["involvedObject"].get("kind") == kind]
            if not events:
                target.get()  # a misspelt name has no events either
        return sorted(events, key=last_seen)

    def forward(
        self,
        reference: Reference,
        port: int | str = 0,
        namespace: str = "",
        *,
        local_port: int = 0,
        scheme: str = "http",
        timeout: float = READY_TIMEOUT,
        wait_ready: bool = True,
    ) -> AbstractContextManager[str]:
        """Forwards a local port to a pod, and yields its URL::

            with cluster.forward("service/shop", 80) as url:
                assert urllib.request.urlopen(url).status == 200

        Waits up to ``timeout`` seconds for a running pod, and for the workloads that the test and its fixtures have
        applied. A workload that does not become ready is no error. ``wait_ready=False`` waits only for the pod.

        When the pod is replaced, new connections go to another. A Service port is mapped to its target port.
        ``port`` defaults to the first declared port.
        """
        self.require_real_pods("forward")
        target = self._target(reference, namespace)
        deadline = clock.Deadline(timeout)
        self._running_pod(target, timeout)
        connect = self._connector(target, port)

        if wait_ready:
            self.await_before_forward(deadline.left)
        listen = partial(PortForward, connect, local_port)
        return must_enter("cluster.forward", _forwarded(listen, scheme))

    def proxy(
        self,
        reference: Reference,
        namespace: str = "",
        *,
        timeout: float = READY_TIMEOUT,
        wait_ready: bool = True,
    ) -> AbstractContextManager[str]:
        """Yields the URL of an HTTP proxy to a Service::

            with cluster.proxy("service/traefik", namespace="ingress") as proxy:
                response = urllib3.ProxyManager(proxy).request("GET", "http://shop.test/")

        The proxy routes every host name to the Service, at the port of the requested URL, so a client can reach an
        Ingress by its real host name. It first waits as `forward` does.

        It does no DNS lookups, so redirects and cookies work without an entry in ``/etc/hosts``.
        """
        self.require_real_pods("proxy")
        target = self._target(reference, namespace)
        deadline = clock.Deadline(timeout)
        self._running_pod(target, timeout)

        if wait_ready:
            self.await_before_forward(deadline.left)
        listen = partial(HttpProxy, partial(self._connector, target))
        return must_enter("cluster.proxy", _forwarded(listen, "http"))

    def request(
        self,
        reference: Reference,
        request: str,
        body: Any = None,
        namespace: str = "",
        *,
        port: int | str = 0,
        headers: Mapping[str, str] | None = None,
        status: int | Collection[int] | None = None,
        timeout: float = 5.0,
        wait_ready: bool = True,
    ) -> Response:
        """Sends one HTTP request to a Service, a workload or a pod, and returns the response::

            cluster.request("service/shop", "PUT /cart/1", {"count": 2})
            assert cluster.request("service/shop", "GET /cart/1").json() == {"count": 2}
            cluster.request("service/shop", "GET /cart/2", status=404)

        A ``body`` of text or bytes is sent as it is, and any other as JSON. ``port`` defaults to the first port.
        The request is never repeated, and no redirect is followed. It reaches one pod by port forwarding, so
        NetworkPolicies do not apply. A Service needs a ready pod.

        It first waits for the workloads that the test has applied, unless ``wait_ready`` is false. Raises
        `RequestFailed` if there is then no response within ``timeout`` seconds, or if its status is not in
        ``status``, by default 2xx.
        """
        parsed = PodRequest.parse(request, body, headers or {})
        expected = expected_statuses(status)
        if not 0 < timeout < math.inf:
            raise UsageError("the timeout must be a positive number of seconds", value=timeout)

        self.require_real_pods("request")
        target = self._target(reference, namespace)
        if wait_ready:
            self.await_before_forward(READY_TIMEOUT)

        exchange = HttpExchange(target, port, parsed, self.name)
        try:
            with PodRead(self.guard, target.namespace) as read:
                response = exchange.run(timeout)
                read.shows_data = not (exchange.pod and is_health_check(parsed.path, exchange.pod))
        finally:
            if exchange.pod:
                self.note_forward(exchange.pod)

        if response.status not in expected:
            problem = f"{exchange} returned {response.status} instead of {status or '2xx'}"
            raise RequestFailed(f"{problem}: {describe_body(response)}", response=response)
        return response

    def _connector(self, target: ObjectName, port: int | str) -> Callable[[], Forward]:
        """Returns a function that opens a port-forward to the pod that currently serves the
        object's port.
        """
        # A wrong port is reported before anything is sent.
        first_pod, _ = endpoint(self.client, target.get(), port)
        self.note_forward(first_pod)

        def connect() -> Forward:
            pod, number = endpoint(self.client, target.get(), port)
            simulated_nodes.require_real_node(self.client, pod)
            self.note_forward(pod)
            return Forward(self.client, name_of(pod), namespace_of(pod), number, lanes=1)

        return connect

    def scale(
        self,
        reference: Reference,
        replicas: int,
        namespace: str = "",
        *,
        timeout: float = READY_TIMEOUT,
    ) -> None:
        """Sets the number of replicas, and waits until all are ready::

            cluster.scale("deployment/shop", 3)

        With ``timeout=0`` it does not wait.
        """
        target = self._target(reference, namespace)
        target.get()  # its error tells if the object is in a fixture's namespace

        patch = {"spec": {"replicas": replicas}}
        target.resource.patch(target.name, patch, target.namespace, subresource="scale")
        if timeout:
            self._wait(target, conditions.parse(""), timeout)

    def restart(
        self, reference: Reference, namespace: str = "", *, timeout: float = READY_TIMEOUT
    ) -> None:
        """Replaces the pods of a workload as `kubectl rollout restart` does, and waits until that is complete::

            cluster.restart("deployment/shop")

        With ``timeout=0`` it does not wait. Raises `UsageError` if no pod would be replaced: the workload is paused
        or scaled to zero, the DaemonSet matches no node, or the partition keeps all pods.

        A smaller partition gives a warning, because the pods below it stay. So does the OnDelete strategy, with which
        the restart is complete only when something else has deleted the pods.
        """
        target = self._target(reference, namespace)
        require_restartable(target.get(), str(target))

        template = {"metadata": {"annotations": {RESTARTED: clock.wall().isoformat()}}}
        target.resource.patch(target.name, {"spec": {"template": template}}, target.namespace)
        if timeout:
            self._wait(target, conditions.parse(""), timeout)

    def _running_pod(self, target: ObjectName, timeout: float = READY_TIMEOUT) -> Object:
        """Returns a running pod of the object, preferably a ready one."""
        chosen: list[Object] = []

        def judge(obj: Object | None) -> tuple[bool, str]:
            nonlocal chosen
            if not obj:
                return False, conditions.ABSENT

            pods = pods_of(self.client, obj)
            chosen = [pod for pod in pods if is_running(pod)]
            return bool(chosen), f"{len(pods)} pods, none of them runs"

        self._wait(target, conditions.Goal("has a pod that runs", judge), timeout)
        # A cluster can have both kinds of nodes.
        simulated_nodes.require_real_node(self.client, chosen[0])
        return chosen[0]


@contextmanager
def _forwarded(listen: Callable[[], PortForward], scheme: str) -> Iterator[str]:
    with listen() as listening:
        yield f"{scheme}://{HOST}:{listening.port}"


def _command_arguments(command: str | Sequence[str]) -> Sequence[str]:
    """Returns the program and the arguments of a command. Raises `UsageError` if it is empty, or needs a shell."""
    argv = shlex.split(command) if isinstance(command, str) else command
    if not argv:
        raise UsageError("the command is empty")

    # `echo 1 > file` succeeds, and writes no file.
    if isinstance(command, str) and _SHELL_OPERATORS.intersection(argv, command.split()):
        raise UsageError(
            "`execute` runs no shell, so an operator such as > or | would only be an argument",
            remedy='pass ["sh", "-c", COMMAND] to use a shell, or a list of the arguments',
        )
    return argv
