"""How a network plugin or service mesh declares the kinds that can override NetworkPolicies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.cluster_view import ClusterView
    from pytest_k8sha.models.network.enforcers import Enforcer
    from pytest_k8sha.models.routes.network_components import FlowRelay, NetworkComponent
    from pytest_k8sha.models.workloads.model import Inventory


@dataclass(frozen=True)
class PolicyEffect:
    """The traffic that the policies of one kind of a `NetworkAddon` can affect. These can only deny ingress::

        PolicyEffect(directions=("Ingress",), can_allow=False)

    The defaults assume the worst. A narrower effect leaves fewer results inconclusive.
    """

    directions: tuple[Direction, ...] | None = DIRECTIONS
    """None if the rules of each object determine them."""
    can_allow: bool = True
    """Whether it can allow what NetworkPolicies deny. A service mesh cannot."""
    external: bool = False
    """Whether it affects only destinations outside the pod network."""
    enforced: Callable[[Object], bool] = lambda _: True
    """Whether an object affects the traffic of pods at all."""
    cluster_wide: Callable[[Object], bool] = lambda _: False
    """Whether a namespaced object applies to all namespaces."""


MESH = PolicyEffect(("Ingress",), can_allow=False)
MESH_WIDE = PolicyEffect(("Ingress",), can_allow=False, cluster_wide=lambda _: True)
FIREWALL = PolicyEffect(can_allow=False)
EGRESS_FIREWALL = PolicyEffect(("Egress",), can_allow=False, external=True)


@dataclass(frozen=True)
class NetworkAddon:
    """A network plugin or service mesh, with the policy kinds of its API group::

        NetworkAddon("net.example.com", {"Firewall": PolicyEffect(can_allow=False)})

    Without an ``enforcer``, these policies are not evaluated, and a connection that one of them could change is
    reported as inconclusive.
    """

    group: str
    kinds: Mapping[str, PolicyEffect]
    aggregated_group: str = ""
    """The group of an aggregated API server that serves the same objects, possibly without the CRDs."""
    ignores: Callable[[Kind], bool] = lambda _: False
    """Selects kinds that have no effect although their name ends in NetworkPolicy."""
    ip_block_matches_pods: bool = True
    """Whether an ipBlock of a NetworkPolicy matches pod IPs."""
    enforcer: Callable[[ClusterView], Enforcer | None] | None = None
    """Reads its policies to evaluate which tenant reaches which, and returns None if there is nothing to evaluate. If
    it raises `NotEvaluated` or `RequestError`, only ``kinds`` apply."""
    components: tuple[NetworkComponent, ...] = ()
    """The Deployments that its agents depend on."""
    flow_relay: FlowRelay | None = None
    address_shortages: Callable[[Inventory], Iterable[Finding]] | None = None
    """Reports, with the code ``more-pods-than-addresses``, nodes that accept more pods than it has addresses for."""
    tunnel_port: int = 0
    """The port over which a mesh can carry connections to any other. NetworkPolicies then see only this port."""

    def serves(self, kind: Kind) -> bool:
        """Whether a kind belongs to one of the add-on's API groups."""
        return bool(kind.group) and kind.group in {self.group, self.aggregated_group}


NETWORK_ADDONS: ExtensionPoint[NetworkAddon] = ExtensionPoint("NetworkAddon", NetworkAddon)


def specs(obj: Object) -> list[Object]:
    """Returns the ``spec`` of a policy and the entries of ``specs``, which some kinds accept as well."""
    return [spec for spec in (obj.get("spec"), *(obj.get("specs") or ())) if isinstance(spec, dict)]


def first_spec(obj: Object) -> Object:
    return next(iter(specs(obj)), {})
