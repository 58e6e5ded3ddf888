"""Whether a self-managed control plane survives the loss of nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.nodes import node_roles

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_STATELESS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


class Members(NamedTuple):
    """The nodes that run a component, and those of them on which it is ready."""

    nodes: frozenset[str]
    ready: frozenset[str]


class ControlPlane:
    """The nodes on which etcd and each control plane component run.

    Finds the members in static pods, and else in the roles of nodes. A managed control plane has neither.
    """

    def __init__(self, nodes: Mapping[str, Object], pods: Iterable[Object]) -> None:
        # By component and node: whether its static pod is ready.
        static: defaultdict[str, dict[str, bool]] = defaultdict(dict)
        for pod in pods:
            node = pod["spec"].get("nodeName")
            component = node_roles.component_of(pod) if node in nodes else ""
            if component:
                static[component][node] = is_ready(pod)

        # A member that is known only from the role of its node is ready if the node is.
        servers = {name: True for name, node in nodes.items() if node_roles.runs_api_server(node)}
        etcd = {name: True for name, node in nodes.items() if node_roles.runs_etcd(node)}
        components = {"etcd": etcd | static["etcd"]}
        for component in _STATELESS:
            components[component] = static[component] or servers

        self._members: dict[str, Members] = {}
        for component, members in components.items():
            ready = [name for name in members if members[name] and is_ready(nodes[name])]
            self._members[component] = Members(frozenset(members), frozenset(ready))

    @property
    def nodes(self) -> set[str]:
        return {node for members in self._members.values() for node in members.nodes}

    def loses_majority(self, lost: AbstractSet[str]) -> bool:
        """Whether etcd would lose its quorum if it ran beside each API server."""
        nodes, ready = self._members["kube-apiserver"]
        return 2 * len(ready - lost) <= len(nodes)

    def outage(self, lost: AbstractSet[str]) -> str:
        """Why it is down without these nodes; empty if that is not certain."""
        for component, (nodes, ready) in self._members.items():
            remaining = len(ready - lost)
            needed = len(nodes) // 2 + 1 if component == "etcd" else 1
            if remaining < needed and nodes & lost:
                return f"{remaining} of {len(nodes)} {component} members remain"
        return ""

    def remedy(self) -> str:
        """Returns the next step for a control plane that a loss takes down."""
        unready: set[str] = set()
        for nodes, ready in self._members.values():
            unready |= nodes - ready
        if unready:
            return f"repair the control plane on {listed(sorted(unready))}, where it is not ready"

        for component, (nodes, _) in self._members.items():
            needed = 3 if component == "etcd" else 2
            if 0 < len(nodes) < needed:
                return f"add control plane nodes until three run {component}, in different zones if there are any"
        return (
            "spread the control plane nodes evenly over three zones: back up etcd, and add each new node before "
            "you remove an old one"
        )

    def uncertainty(self, lost: AbstractSet[str]) -> str:
        """Why it may be down without these nodes; empty if its members are known, or if it loses no node."""
        nodes, ready = self._members["kube-apiserver"]
        if self._members["etcd"].nodes or not nodes & lost:
            return ""
        return (
            f"{len(ready - lost)} of {len(nodes)} control plane nodes remain, and no pod or node label shows where "
            f"etcd runs; if it runs on nodes of the cluster, label each of them {node_roles.ETCD_ROLE}=true"
        )
