"""Finds out whether anything in a cluster enforces NetworkPolicies. The API server accepts them either way.

https://kubernetes.io/docs/concepts/services-networking/network-policies/#prerequisites
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.simulated_nodes import is_simulated
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

NOT_ENFORCED = "policies-not-enforced"
UNKNOWN = "enforcement-unknown"

_SUBJECT = ObjectRef.for_name("the network plugin")

# Agents are recognized by the names of their containers, which neither a mirror nor the name of a release changes.
_ENFORCING_AGENTS = frozenset(
    {
        "antrea-agent",
        "azure-npm",
        "calico-node",
        "cilium-agent",
        "kindnet-cni",
        "kube-network-policies",
        "ovn-controller",
        "sdn",
        "weave-npc",
    }
)
_REMEDIES = {
    "aws-node": "set enableNetworkPolicy to true in the configuration of the Amazon VPC CNI",
    "kube-flannel": "set netpol.enabled=true in Flannel's chart, or add Calico for policies",
    "kube-router": "start kube-router with --run-firewall=true",
}
"""The agents that enforce policies only with a setting or with a second agent, and how to turn that on."""

_K3S_ARGUMENTS = "k3s.io/node-args"
"""The annotation with the command line of a k3s node, as a JSON list. The policy controller is a part of k3s."""
_K3S_WITHOUT_POLICIES = re.compile(r'--disable-network-policy(?!(=|",\s*")false)')


def doubts(cluster: ConnectedCluster) -> Iterator[Finding]:
    """Yields a finding unless a known agent enforces NetworkPolicies: failed if the network plugin is known not to,
    and otherwise skipped."""
    try:
        daemon_sets = cluster.snapshot.current("apps/v1", "DaemonSet")
        nodes = cluster.snapshot.current("v1", "Node")
    except RequestError as error:
        yield _unknown(f"its agents cannot be listed: {error}")
        return

    containers = list(_agent_containers(daemon_sets))
    if any(map(_enforces, containers)) or _k3s_enforces(nodes):
        return

    names = sorted({container["name"] for container in containers} & _REMEDIES.keys())
    if names:
        yield Finding.failed(
            _SUBJECT,
            f"{names[0]} runs without an agent that enforces NetworkPolicies, so they block no connection",
            rule="the network plugin enforces NetworkPolicies",
            remedy="first check that the policies allow every connection that is in use, because all others are "
            f"then dropped; then {_REMEDIES[names[0]]}",
            code=NOT_ENFORCED,
        )
    elif not all(map(is_simulated, nodes)):  # simulated nodes have no network
        yield _unknown("no DaemonSet runs an agent that is known to do so")


def _unknown(reason: str) -> Finding:
    seen = (
        f"it is not known whether it enforces NetworkPolicies, because {reason}; "
        "TEN-NET-016 tests that with real connections"
    )
    return Finding.skipped(_SUBJECT, seen, code=UNKNOWN)


def _agent_containers(daemon_sets: Iterable[Object]) -> Iterator[Object]:
    """Yields the containers of the DaemonSets that may be network agents."""
    for daemon_set in daemon_sets:
        pod_spec = daemon_set["spec"]["template"]["spec"]
        # A provider may install an agent on every cluster, and select nodes for it only where it is enabled.
        has_nodes = value_at(daemon_set, "status.desiredNumberScheduled")
        if pod_spec.get("hostNetwork") and has_nodes:
            yield from pod_spec["containers"]


def _enforces(container: Object) -> bool:
    words = [*(container.get("command") or ()), *(container.get("args") or ())]
    if container["name"] == "aws-eks-nodeagent":
        return "--enable-network-policy=true" in words
    if container["name"] == "kube-router":
        return "--run-firewall=false" not in words
    return container["name"] in _ENFORCING_AGENTS


def _k3s_enforces(nodes: Iterable[Object]) -> bool:
    """Whether the cluster is k3s with its policy controller. The flags of the servers decide for all nodes."""
    command_lines = [annotations_of(node).get(_K3S_ARGUMENTS, "") for node in nodes]
    servers = [line for line in command_lines if line.startswith('["server"')]
    return bool(servers) and not any(map(_K3S_WITHOUT_POLICIES.search, servers))
