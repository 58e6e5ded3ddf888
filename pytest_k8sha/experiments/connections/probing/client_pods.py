"""Probe pods for namespaces that the run did not create. They listen on no port, have no token and join no Service.
They open TCP connections and close them without sending data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.errors import NotEvaluated, RequestError, UsageError
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.connections.probing.agnhost import REFUSED
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome, ProbeResult

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.tenant import Tenant

CONTAINER = "probe"
LIFETIME = 1200
"""Seconds after which the kubelet terminates a probe pod left behind by a killed run."""


@dataclass(frozen=True)
class ClientPod:
    """A probe pod in a tenant's own namespace. Get one from `created`."""

    tenant: Tenant
    namespace: str
    name: str

    def await_running(self) -> None:
        """Waits until the pod runs. Raises `NotEvaluated` when the image cannot start, and `WaitTimeout`."""
        helper_pods.wait_for(
            self.tenant.cluster,
            [helper_pods.reference(self.name, self.namespace)],
            what=f"the probe in {self.namespace} runs",
            timeout=probe_pods.START_DEADLINE,
            growth=1.15,
            # Its readiness gate is never set.
            until=lambda pod: value_at(pod, "status.phase") == "Running",
            start_error=lambda _, reason: NotEvaluated(
                f"the probe in {self.namespace} cannot start: {reason}",
                remedy="set K8SHA_PROBE_IMAGE",
            ),
        )

    def connect(self, ip: str, port: int) -> ProbeResult:
        """One TCP handshake, with time for two retransmissions. A probe that fails has observed nothing."""
        location = self.namespace, self.name, CONTAINER
        return handshake(self.tenant.cluster.client, location, ip, port, 4.0)


def handshake(
    client: Client, location: tuple[str, str, str], ip: str, port: int, timeout: float
) -> ProbeResult:
    """Opens and closes a TCP connection. ``location`` is the namespace, the pod and the container of the probe."""
    namespace, pod, container = location
    command = ["agnhost", "connect", f"--timeout={timeout:g}s", join_host_port(ip, port)]
    try:
        result = execute(client, pod, namespace, command, container=container)
    except RequestError as error:
        return ProbeResult(ConnectionOutcome.UNSEEN, str(error))

    message = result.stderr.strip()
    if result.code == 0:
        return ProbeResult(ConnectionOutcome.OPEN)
    # `agnhost connect` prints TIMEOUT, REFUSED, or "OTHER: " followed by the error.
    if message == "REFUSED" or (
        message.startswith("OTHER: dial") and any(text in message for text in REFUSED)
    ):
        return ProbeResult(ConnectionOutcome.REFUSED, message)

    return ProbeResult(
        ConnectionOutcome.BLOCKED if message == "TIMEOUT" else ConnectionOutcome.UNSEEN,
        message[-300:],
    )


def are_allowed(tenant: Tenant) -> bool:
    """Whether the tenant's owner has allowed probe pods in its namespaces."""
    return bool(tenant.spec and tenant.spec.allowProbes)


@contextmanager
def created(tenant: Tenant, namespace: str) -> Iterator[ClientPod]:
    """Creates a probe with the labels that every pod of the tenant has. The guard treats only this pod as the run's
    own; the rest of the namespace stays protected. Raises `UsageError` without the owner's consent, and `ApiError`."""
    if not are_allowed(tenant) or namespace not in tenant.namespaces:
        remedy = "set allowProbes: true for it"
        raise UsageError(
            f"{tenant} does not allow probe pods in this namespace", value=namespace, remedy=remedy
        )

    with running(tenant, manifest_of(tenant.cluster, namespace, tenant.expects.labels)) as probe:
        yield probe


def container_of(cluster: ConnectedCluster) -> Object:
    """Builds the container of a probe, which only waits for commands."""
    size = {"cpu": "200m", "memory": "128Mi"}
    return {
        **probe_pods.container_of(CONTAINER, probe_pods.image_of(cluster), ["pause"], size, size),
        # The published image has /agnhost.
        "env": [{"name": "PATH", "value": "/:/usr/local/bin:/usr/bin:/bin"}],
        "securityContext": {**probe_pods.SECURITY, "readOnlyRootFilesystem": True},
    }


def manifest_of(cluster: ConnectedCluster, namespace: str, labels: Mapping[str, str]) -> Object:
    """Builds a probe pod with a new name."""
    # Nothing sets this condition. The pod is never ready, so a Service that selects it sends it no traffic.
    gates = [{"conditionType": "k8sha.dev/never-ready"}]
    pod = probe_pods.pod_with([container_of(cluster)], nonce("k8sha-probe"), labels, None)
    pod["spec"] |= {"activeDeadlineSeconds": LIFETIME, "readinessGates": gates}
    pod["metadata"]["namespace"] = namespace
    return pod


@contextmanager
def running(tenant: Tenant, manifest: Object) -> Iterator[ClientPod]:
    """Like `created`, for a manifest. The caller makes sure that the tenant allows it."""
    cluster = tenant.cluster
    name = manifest["metadata"]["name"]
    namespace = manifest["metadata"]["namespace"]
    cluster.guard.own.add(("", "pods", f"{namespace}/{name}"))
    pod = helper_pods.create(cluster.client, manifest)
    try:
        yield ClientPod(tenant, namespace, name)
    finally:
        with suppress(RequestError):  # the pod is in the journal, and the end of the run removes it
            helper_pods.delete(cluster, [pod])
