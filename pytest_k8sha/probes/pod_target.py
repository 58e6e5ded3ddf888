"""A service as the pods of its cluster reach it: `inside`, a probe's target that a pod asks."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from pytest_k8sha.errors import NotEvaluated, UsageError
from pytest_k8sha.model import Impact, nonce
from pytest_k8sha.probes.api import access
from pytest_k8sha.probes.pod_requests import KINDS
from pytest_k8sha.probes.target import NONCE, Target

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from pytest_k8sha.fleet.cluster import Cluster

FASTEST = 50.0
"""Requests a second: each passes the API server and a kubelet."""


def inside(
    cluster: Cluster,
    url: str,
    *,
    expect: str = "",
    instance: str = "",
    namespace: str = "",
    labels: Mapping[str, str] | None = None,
    node: str = "",
) -> Target:
    """What a pod of the cluster asks: by the names that its pods use, through the rules of its node and under the
    NetworkPolicies that hold for it.

    Of ``http://…`` the pod sees the body of an answer and not its status, so ``expect``, ``instance`` (``json:FIELD``)
    or ``{nonce}`` in the URL must tell a good answer from an error page. ``tcp://HOST:PORT`` is a connection on which
    anything is said, or that is ended: one that stays mute cannot be told from none, and counts as a silence.
    ``dns://SERVER/NAME`` is an answer of this name server that holds an address.

    ``namespace``, one of the run's own, and ``labels`` say who asks, ``node`` from where. Without a namespace there is
    a new one, which goes with the probe.

    Raises `NotEvaluated` where no pod can be made or none runs, and `UsageError` for what a pod cannot ask.
    """
    if cluster.ceiling < Impact.EXERCISE:
        raise NotEvaluated(f"a probe from a pod needs exercise, and {cluster.name} may be used up to {cluster.ceiling}")
    return PodTarget(
        url,
        expect=expect,
        instance=instance,
        cluster=cluster,
        namespace=namespace,
        labels=dict(labels or {}),
        node=node,
    )


def check_askable(target: Target) -> None:
    """Raises `UsageError` for a target whose answers a pod cannot judge."""
    asks = Target.describe(target)["kind"]
    if asks not in KINDS:
        raise UsageError("a pod does not ask by TLS", value=target.url, allowed=[f"{kind}://…" for kind in KINDS])
    if asks != "http" and (target.expect or target.instance):
        raise UsageError(
            "of a connection, and of a name's addresses, a pod sees no more than that they are there",
            value=target.expect or target.instance,
            remedy="leave out expect and instance",
        )
    if asks == "http" and not (target.expect or NONCE in target.url or target.instance.startswith("json:")):
        raise UsageError(
            "a pod sees no status, and would take an error page for an answer",
            value=target.url,
            remedy="say what a good answer holds: expect='…'",
        )


@dataclass(frozen=True)
class PodTarget(Target):
    """Made by `inside`."""

    cluster: Cluster = field(kw_only=True)
    namespace: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    node: str = ""
    relayed: ClassVar[bool] = True

    @property
    def name(self) -> str:
        return f"{super().name} from a pod of {self.cluster.name}"

    def describe(self) -> dict[str, Any]:
        order = super().describe()
        check_askable(self)
        return {**order, "kind": "pod", "asks": order["kind"], **access(self.cluster)}

    @contextmanager
    def opened(self, rate: float) -> Iterator[dict[str, Any]]:
        """Yields once the pod's agent answers. Raises `UsageError` for a rate that would be a load of its own, and
        `NotEvaluated` when the pod does not start."""
        from pytest_k8sha.tenancy import escape_pods
        from pytest_k8sha.tenancy.network import probe_pods

        cluster = self.cluster
        if rate > FASTEST:
            raise UsageError("a pod is sent fewer requests a second", value=rate, allowed=[f"up to {FASTEST:g}"])
        missing = cluster.capabilities.missing(["nodes:real"])
        if missing:
            raise NotEvaluated(f"a probe from a pod {missing[0]}")
        image = escape_pods.ensure_image(cluster)
        with ExitStack() as stack:
            namespace = self.namespace
            if not namespace:
                namespace = cluster.create_namespace("k8sha-probe")
                stack.callback(cluster.delete_namespace, namespace, wait=False)
            pod = probe_pods.pod_of(nonce("probe"), self.labels, self.node, image, (probe_pods.CONTROL,))
            pod["metadata"]["namespace"] = namespace
            if not self.node:
                del pod["spec"]["nodeSelector"]
            (created,) = stack.enter_context(escape_pods.serving(cluster, [pod]))
            order = {
                "pod": created["metadata"]["name"],
                "namespace": namespace,
                "agent": probe_pods.CONTROL,
                "rate": rate,
            }
            yield {**self.describe(), **order}
