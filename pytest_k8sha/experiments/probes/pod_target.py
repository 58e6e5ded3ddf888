"""`inside`: a probe target whose requests are sent from a pod of the cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from pytest_k8sha.core.errors import NotEvaluated, UsageError
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.experiments.probes.api import access
from pytest_k8sha.experiments.probes.clients.pod_requests import KINDS
from pytest_k8sha.experiments.probes.target import NONCE, Target

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

FASTEST = 50.0
"""The highest rate, in requests per second. Each passes the API server and a kubelet."""


def inside(
    cluster: ConnectedCluster,
    url: str,
    *,
    expect: str = "",
    instance: str = "",
    namespace: str = "",
    labels: Mapping[str, str] | None = None,
    node: str = "",
) -> Target:
    """Returns a target that is requested from a pod: with the cluster's DNS, through its node's routing rules, and
    under the NetworkPolicies that apply to it.

    For example::

        target = inside(cluster, "http://web.shop.svc/healthz", expect="ok")
        with availability(target, rate=5) as probe:
            with probe.fault("the server is restarted"):
                restart_server()
            probe.await_recovery(60)
        print(probe.outage().longest)

    For ``http://…`` the pod sees the body but not the status, so ``expect``, ``instance`` (``json:FIELD``) or
    ``{nonce}`` in the URL must distinguish a good response from an error page. ``tcp://HOST:PORT`` succeeds if the
    server sends anything or closes the connection; a silent connection looks like none, and counts as a timeout.
    ``dns://SERVER/NAME`` succeeds if that name server returns an address.

    ``namespace``, which the run must own, ``labels`` and ``node`` place the pod. Without a namespace, a new one is
    created and deleted with the probe.

    Raises `NotEvaluated` if no pod can be created or run, and `UsageError` for a target that a pod cannot request.

    The pod sends up to 50 requests a second, without TLS, and sets the ``Host`` header to the address. It gets its
    commands through the API server. So it measures nothing while that is down, and only the upper bound of the latency.
    A missing response counts against the service only if the pod received the command in time.
    """
    if cluster.ceiling < Impact.EXERCISE:
        problem = f"a pod probe needs impact exercise, but the impact ceiling of {cluster.name} is {cluster.ceiling}"
        raise NotEvaluated(problem)
    labels = dict(labels or {})
    return PodTarget(
        url,
        expect=expect,
        instance=instance,
        cluster=cluster,
        namespace=namespace,
        labels=labels,
        node=node,
    )


def check_askable(target: Target) -> None:
    """Raises `UsageError` for a target whose responses cannot be evaluated from a pod."""
    # Not the override of `PodTarget`, which calls this function.
    kind_name = Target.describe(target)["kind"]
    if kind_name not in KINDS:
        schemes = [f"{kind}://…" for kind in KINDS]
        raise UsageError(
            "a probe from a pod does not support TLS or gRPC", value=target.url, allowed=schemes
        )

    if kind_name != "http" and (target.expect or target.instance):
        problem = "for TCP and DNS, a probe from a pod sees only whether the request succeeded"
        raise UsageError(
            problem, value=target.expect or target.instance, remedy="leave out expect and instance"
        )

    if kind_name == "http" and not (
        target.expect or NONCE in target.url or target.instance.startswith("json:")
    ):
        problem = "a probe from a pod cannot see the HTTP status, and would count an error page as a success"
        raise UsageError(
            problem, value=target.url, remedy="state what a good response contains: expect='…'"
        )


@dataclass(frozen=True)
class PodTarget(Target):
    """The target that `inside` returns."""

    cluster: ConnectedCluster = field(kw_only=True)
    namespace: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    node: str = ""
    relayed: ClassVar[bool] = True

    @property
    def name(self) -> str:
        return f"{super().name} from a pod of {self.cluster.name}"

    def describe(self) -> dict[str, Any]:
        """Returns the target as plain data. ``asks`` is the scheme of the request that the pod sends."""
        config = super().describe()
        check_askable(self)
        return {**config, "kind": "pod", "asks": config["kind"], **access(self.cluster)}

    @contextmanager
    def opened(self, rate: float) -> Iterator[dict[str, Any]]:
        """Yields once the pod's agent responds. Raises `UsageError` for a rate that would itself load the cluster, and
        `NotEvaluated` if the pod does not start."""
        from pytest_k8sha.experiments import tenant_pods
        from pytest_k8sha.experiments.connections.probing import probe_pods

        cluster = self.cluster
        if rate > FASTEST:
            problem = "a probe from a pod must send fewer requests per second"
            raise UsageError(problem, value=rate, allowed=[f"up to {FASTEST:g}"])

        missing = cluster.capabilities.missing(["nodes:real"])
        if missing:
            error_type = cluster.capabilities.error_type(["nodes:real"])
            raise error_type(f"a probe from a pod {missing[0]}")

        image = tenant_pods.ensure_image(cluster)
        with ExitStack() as stack:
            namespace = self.namespace
            if not namespace:
                namespace = cluster.create_namespace("k8sha-probe")
                stack.callback(cluster.delete_namespace, namespace, wait=False)

            pod = probe_pods.pod_of(
                nonce("probe"), self.labels, self.node or None, image, (probe_pods.CONTROL,)
            )
            pod["metadata"]["namespace"] = namespace
            (created,) = stack.enter_context(tenant_pods.serving(cluster, [pod]))
            config = {
                "pod": created["metadata"]["name"],
                "namespace": namespace,
                "agent": probe_pods.CONTROL,
            }
            yield {**self.describe(), **config, "rate": rate}
