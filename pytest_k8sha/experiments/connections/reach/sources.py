"""Starts the probes that connect: new pods of a tenant, or a container inside a running pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import controller_name
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.connections.probing import client_pods, probe_pods
from pytest_k8sha.experiments.connections.reach.targets import EVALUATION
from pytest_k8sha.models.network.cluster_view import account_of
from pytest_k8sha.models.network.endpoints import Labels, Namespace, Pod
from pytest_k8sha.models.network.sample_connections import labels_that_reach_more

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.connectivity_matrix import ProbeResult
    from pytest_k8sha.models.network.rules import Rules
    from pytest_k8sha.models.tenants.tenant import Tenant

CONNECT_TIMEOUT = 1.5
"""Seconds for a handshake. A lost packet is sent again after one second."""

_PREFIX = "k8sha-probe"


@dataclass(frozen=True)
class Sender:
    """A container that opens connections from the address of ``pod``."""

    client: Client
    name: str
    pod: Pod
    container: str = client_pods.CONTAINER

    def connect(self, ip: str, port: int) -> ProbeResult:
        location = self.pod.namespace.name, self.pod.name, self.container
        return client_pods.handshake(self.client, location, ip, port, CONNECT_TIMEOUT)


class TenantProbes:
    """The probe pods of a tenant. They are deleted when ``stack`` closes."""

    def __init__(self, tenant: Tenant, stack: ExitStack) -> None:
        if not (tenant.owned or client_pods.are_allowed(tenant)):
            raise UsageError(
                f"{tenant} does not allow probe pods in its namespaces",
                remedy="if its owner agrees, set allowProbes: true for it in the tenant mapping",
            )

        self._tenant = tenant
        self._cluster = tenant.cluster
        self._stack = stack
        self._plain = [self._create(name, tenant.expects.labels) for name in tenant.namespaces]

    def senders(self, rules: Rules, targets: Sequence[Pod]) -> list[Sender]:
        """Returns a probe in each namespace, and one for each set of labels that could reach more than it."""
        plain = [self._await(probe) for probe in self._plain]

        labelled = []
        for sender in plain:
            for labels, account in self._other_identities(sender.pod, rules, targets):
                labelled.append(self._create(sender.pod.namespace.name, labels, account))
        return plain + [self._await(probe) for probe in labelled]

    def _other_identities(
        self, probe: Pod, rules: Rules, targets: Sequence[Pod]
    ) -> Iterator[tuple[Labels, str]]:
        """Yields the labels and the service account of each further probe."""
        running = []
        for obj in self._cluster.resource("v1", "Pod").list(probe.namespace.name):
            if not (is_terminated(obj) or is_probe(obj)):
                running.append(obj)

        new_pod = Pod("", probe.namespace, probe.ip, self._tenant.expects.labels, ips=probe.ips)
        for labels in labels_that_reach_more(
            rules.evaluator(), new_pod, targets, map(labels_of, running)
        ):
            yield labels, ""

        # The model does not know what the policies of add-ons select, so each workload is tried.
        if rules.overruling(probe, targets[0], allowed=True):
            workloads = {controller_name(obj): obj for obj in running}
            for obj in workloads.values():
                yield labels_of(obj), account_of(obj)

    def _create(self, namespace: str, labels: Labels, account: str = "") -> client_pods.ClientPod:
        if not self._tenant.owned:
            self._require_no_service(namespace, labels)

        manifest = client_pods.manifest_of(self._cluster, namespace, labels)
        if account:
            manifest["spec"]["serviceAccountName"] = account

        # A controller adopts a pod that has its labels and no other controller, and may then delete one of its own.
        uid = self._cluster.snapshot.namespace(namespace)["metadata"]["uid"]
        owner = {"apiVersion": "v1", "kind": "Namespace", "name": namespace, "uid": uid}
        manifest["metadata"]["ownerReferences"] = [{**owner, "controller": True}]
        return self._stack.enter_context(client_pods.running(self._tenant, manifest))

    def _require_no_service(self, namespace: str, labels: Labels) -> None:
        """Raises `Inconclusive` if a probe would get the traffic of a Service, although it is never ready."""
        for service in self._cluster.resource("v1", "Service").list(namespace):
            spec = service["spec"]
            if spec.get("publishNotReadyAddresses") and covers(spec.get("selector"), labels):
                raise Inconclusive(
                    f"a probe with the labels {_text(labels)} would get the traffic of Service "
                    f"{namespace}/{name_of(service)}, so it was not started",
                    remedy=f"evaluate the policies with {EVALUATION}",
                )

    def _await(self, probe: client_pods.ClientPod) -> Sender:
        probe.await_running()
        namespace = Namespace.of(self._cluster.snapshot.namespace(probe.namespace))
        obj = self._cluster.resource("v1", "Pod").get(probe.name, probe.namespace)

        usual = {**self._tenant.expects.labels, **self._cluster.run.labels}
        special = dict(labels_of(obj).items() - usual.items())
        name = f"a pod in {probe.namespace}"
        if special:
            name += f" with the labels {_text(special)}"
        return Sender(self._cluster.client, name, Pod.of(obj, namespace))


def is_probe(pod: Object) -> bool:
    return name_of(pod).startswith(_PREFIX)


def _text(labels: Labels) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted(labels.items()))


def may_enter(cluster: ConnectedCluster, namespace: str) -> bool:
    """Whether pods may get an ephemeral container. It cannot be removed, so other people's pods get none."""
    return cluster.state.made or cluster.guard.owns(namespace)


def inside(cluster: ConnectedCluster, pod: Pod) -> Sender:
    """Returns a sender in a running pod: an ephemeral container, which later calls use again."""
    namespace = pod.namespace.name
    if not may_enter(cluster, namespace):
        raise UsageError(
            f"pod {pod} would keep the probe's ephemeral container, and this run did not create its namespace",
            remedy="apply the workload in the test, or use tenant.can_reach, which starts its own pods",
        )

    pods = cluster.resource("v1", "Pod")
    obj = pods.get(pod.name, namespace)
    if not _running_probe(obj):
        container = {**client_pods.container_of(cluster), "name": nonce(_PREFIX)}
        del container["resources"]  # not allowed for an ephemeral container
        pods.patch(
            pod.name,
            {"spec": {"ephemeralContainers": [container]}},
            namespace,
            subresource="ephemeralcontainers",
            content_type="application/strategic-merge-patch+json",
        )
        (obj,) = helper_pods.wait_for(
            cluster,
            [obj],
            what=f"the probe in pod {pod} runs",
            timeout=probe_pods.ANSWERS,
            until=lambda current: _has_started(current, container),
            growth=1.1,
        )

    return Sender(cluster.client, f"pod {pod}", pod, _running_probe(obj))


def _has_started(pod: Object, container: Object) -> bool:
    """Whether the probe runs. Raises `NotEvaluated` if it cannot start."""
    statuses = value_at(pod, "status.ephemeralContainerStatuses") or ()
    own = [status for status in statuses if status["name"] == container["name"]]
    failure = helper_pods.start_failure(
        {**pod, "status": {**pod["status"], "containerStatuses": own}}
    )
    if failure:
        raise probe_pods.cannot_start(container["image"], failure)
    return bool(_running_probe(pod))


def _running_probe(pod: Object) -> str:
    """Returns the name of the probe container that runs in a pod; empty if there is none."""
    for status in value_at(pod, "status.ephemeralContainerStatuses") or ():
        if status["name"].startswith(_PREFIX) and value_at(status, "state.running"):
            return str(status["name"])
    return ""
