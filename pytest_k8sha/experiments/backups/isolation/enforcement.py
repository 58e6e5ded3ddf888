"""Tests with probe pods whether a policy blocks egress. The API server accepts one even if nothing enforces it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.backups.isolation import startup_delay
from pytest_k8sha.experiments.connections.probing import client_pods, probe_pods
from pytest_k8sha.experiments.connections.probing.agnhost import Agent
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.network.connectivity_matrix import ProbeResult

_TIMEOUT = 30.0
"""Seconds for the network plugin to act on a new pod or policy."""
_CONNECT_TIMEOUT = 4.0
_DENIED = frozenset({ConnectionOutcome.BLOCKED, ConnectionOutcome.REFUSED})
"""Some plugins drop the packets, and others reject them."""


def blocks_egress(
    cluster: ConnectedCluster, namespace: str, apply_policy: Callable[[], None]
) -> bool:
    """Whether ``apply_policy`` stops the pods in ``namespace`` from connecting to a pod in a new namespace: one that
    already runs, and a new one that connects right after its `startup_delay`.

    Raises `NotEvaluated`, `RequestError` or `WaitTimeout` if that is unknown. The policy may then not be applied.
    """
    with ExitStack() as cleanup:
        outside = cluster.create_namespace("k8sha-outside")
        cleanup.callback(cluster.delete_namespace, outside, wait=False)
        site = probe_pods.Site(outside, each=[{}], services=False)
        server = probe_pods.prepare(cluster, [site]).every[0]

        manifest = client_pods.manifest_of(cluster, namespace, {})
        clients = cleanup.enter_context(helper_pods.created(cluster, [manifest], namespace))
        helper_pods.wait_for(
            cluster,
            clients,
            what=f"the probe in {namespace} runs",
            timeout=probe_pods.START_DEADLINE,
            until=lambda pod: value_at(pod, "status.phase") == "Running",
        )

        source = (namespace, name_of(manifest), client_pods.CONTAINER)
        target = (server.ip, probe_pods.CONTROL)
        connect = partial(client_pods.handshake, cluster.client, source, *target, _CONNECT_TIMEOUT)
        if not becomes_blocked(connect, apply_policy):
            return False
        if _new_pod_connects(cluster, namespace, join_host_port(*target)):
            return False

        # A server that has stopped would look the same. This request does not use the pod network.
        Agent(cluster.client, server, probe_pods.CONTROL).get("/hostname", timeout=_TIMEOUT)
        return True


def _new_pod_connects(cluster: ConnectedCluster, namespace: str, address: str) -> bool:
    """Whether the first connection of a pod that starts like a restored one gets through."""
    manifest = client_pods.manifest_of(cluster, namespace, {})
    manifest["kind"] = "Pod"
    manifest["apiVersion"] = "v1"
    manifest["spec"]["restartPolicy"] = "Never"
    (client,) = manifest["spec"]["containers"]
    client["args"] = ["connect", f"--timeout={_CONNECT_TIMEOUT:g}s", address]
    delayed = startup_delay.added(manifest, client["image"])

    with helper_pods.created(cluster, [delayed], namespace) as pods:
        (ended,) = helper_pods.wait_for(
            cluster,
            pods,
            what=f"a new probe in {namespace} has tried to connect",
            timeout=probe_pods.START_DEADLINE,
            until=is_terminated,
        )

    # `agnhost connect` exits with 1 if it gets no connection. Without that code, it has not tried.
    (status,) = value_at(ended, "status.containerStatuses") or [{}]
    exit_code = value_at(status, "state.terminated.exitCode")
    if exit_code not in {0, 1}:
        raise NotEvaluated(f"a new probe pod did not run: {helper_pods.explain(ended)}")
    return bool(exit_code == 0)


def becomes_blocked(connect: Callable[[], ProbeResult], apply_policy: Callable[[], None]) -> bool:
    """Whether a connection that works before ``apply_policy`` is denied after it. Raises `NotEvaluated`."""
    goal = "the probe connects without the NetworkPolicy"
    if not wait_at_most(lambda: connect().outcome.through, goal=goal, timeout=_TIMEOUT):
        raise NotEvaluated("the probe pod could not connect even without the policy")

    apply_policy()
    goal = "the NetworkPolicy is enforced"
    wait_at_most(lambda: connect().outcome in _DENIED, goal=goal, timeout=_TIMEOUT)

    # Another attempt decides, so that one lost connection does not count as a denial.
    outcome = connect().outcome
    if not outcome.known:
        raise NotEvaluated("the probe pod stopped responding")
    return outcome in _DENIED
