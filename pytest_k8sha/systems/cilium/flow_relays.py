"""Hubble Relay, and how to read its peers with the `hubble` command of an agent's image."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.ports import numbers_by_name
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.extension import FlowRelay, Inconclusive, name_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object

AGENTS = "k8s-app=cilium"
PORT = 4245
CONNECTED = ("NODE_CONNECTED", 1)
"""The state of a connected node, as its name or its number."""


def connected_nodes(result: ExecResult) -> set[str]:
    """Parses the result of `hubble list nodes`. A relay that does not listen has no peers. Raises `Inconclusive` for
    any other error."""
    if result.code and "connection refused" in result.stderr:
        return set()

    try:
        nodes = json.loads(result.stdout) or []
        return {node["name"].rpartition("/")[2] for node in nodes if node.get("state") in CONNECTED}
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise Inconclusive(
            f"`hubble list nodes` failed in the pod of an agent: {result.stderr.strip()[-200:] or 'no valid output'}",
            remedy="the check needs a relay that the agents can reach without TLS",
        ) from error


def _peers(cluster: ConnectedCluster, relay: Object) -> dict[str, bool]:
    """Returns, for each node with a ready agent, whether the relay is connected to it."""
    namespace = relay["metadata"]["namespace"]
    pods = cluster.resource("v1", "Pod").list(namespace, labels=AGENTS)
    agents = {pod["spec"]["nodeName"]: name_of(pod) for pod in pods if is_serving(pod)}
    # Policies allow connections from a pod's own node by default.
    local = agents.get(relay["spec"]["nodeName"])
    if not local:
        raise Inconclusive(f"the node of {name_of(relay)} has no ready pod with the label {AGENTS}")

    port = numbers_by_name(relay["spec"]["containers"]).get("grpc", PORT)
    address = relay["status"]["podIP"]
    command = [
        "hubble",
        "list",
        "nodes",
        "--output=json",
        f"--server={join_host_port(address, port)}",
    ]
    connected = connected_nodes(
        execute(cluster.client, local, namespace, command, container="cilium-agent")
    )
    return {node: node in connected for node in agents}


HUBBLE_RELAY = FlowRelay(
    name="Hubble Relay",
    api_group="cilium.io",
    labels={"k8s-app": "hubble-relay"},
    container="hubble-relay",
    min_replicas=1,
    peers=_peers,
    scale_remedy="set the Helm value hubble.relay.replicas, and spread the pods with "
    "hubble.relay.topologySpreadConstraints",
    loss_remedy="read the relay's log; check that the Service hubble-peer leads to port 4244 of the agents, that "
    "this port is open between the nodes, and that Hubble's certificates are valid",
)
