"""Reads the policies of the network plugins and meshes that can be evaluated."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated, RequestError
from pytest_k8sha.models.network.addons import NETWORK_ADDONS
from pytest_k8sha.models.network.cluster_view import account_of, declared_ports
from pytest_k8sha.models.network.conditions import Attribute, Comparison, atoms
from pytest_k8sha.models.network.enforcers import Mesh, NetworkPlugin
from pytest_k8sha.models.network.pod_facts import PodFacts, is_within

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.cluster_view import ClusterView
    from pytest_k8sha.models.network.endpoints import Pod
    from pytest_k8sha.models.network.openings import Workload

UNFILTERED = (
    "the mesh does not filter health checks, the proxy's own ports, UDP or SCTP; of these, only the UDP and SCTP ports "
    "that a container, a Service or an ingress rule names were evaluated. A NetworkPolicy closes the others"
)


@dataclass
class AddonPolicies:
    """The policies of a cluster's network plugins and meshes. Call `read` first.

    ``address`` is an IP that a new pod could get.
    """

    view: ClusterView
    address: str
    ip_block_in_doubt: bool = False
    plugins: list[NetworkPlugin] = field(default_factory=list)
    meshes: list[Mesh] = field(default_factory=list)
    groups: set[str] = field(default_factory=set)
    """The API groups whose policies are evaluated."""
    notes: dict[str, str] = field(default_factory=dict)
    """What was assumed or could not be read, by subject."""

    def read(self) -> None:
        """Reads the policies of each installed add-on. They remain unevaluated, with a note, if one of its kinds or
        its settings cannot be read."""
        for addon in NETWORK_ADDONS:
            if addon.enforcer is None or not any(map(addon.serves, self.view.cluster.kinds)):
                continue

            try:
                enforcer = addon.enforcer(self.view)
                if isinstance(enforcer, Mesh):
                    self.view.read_services()
            except (RequestError, NotEvaluated) as error:
                advice = (
                    "; `k8sha rbac` prints a role that may read it"
                    if isinstance(error, RequestError)
                    else ""
                )
                self.notes[f"the policies of {addon.group}"] = f"not evaluated: {error}{advice}"
                continue

            if enforcer is None:
                continue

            self.groups.add(addon.group)
            if enforcer.assumption:
                self.notes[f"the settings of {enforcer.name}"] = enforcer.assumption
            if isinstance(enforcer, Mesh):
                self.meshes.append(enforcer)
            elif isinstance(enforcer, NetworkPlugin):
                self.plugins.append(enforcer)

    def note_unfiltered(self, workloads: Iterable[Workload]) -> None:
        """Notes what a mesh leaves open, if it restricts one of the workloads."""
        listed = list(workloads)
        for mesh in self.meshes:
            if any(proxy and proxy.exists for proxy in map(mesh.inbound, listed)):
                self.notes[f"traffic that bypasses {mesh.name}"] = UNFILTERED

    @cached_property
    def facts(self) -> PodFacts:
        statuses = [pod.get("status") or {} for pod in self.view.pods]
        addresses = [entry["ip"] for status in statuses for entry in status.get("podIPs") or ()]
        addresses += [status["podIP"] for status in statuses if status.get("podIP")]
        return PodFacts(self.view, self.meshes, addresses or [self.address])

    @cached_property
    def _comparisons(self) -> list[Comparison]:
        comparisons = []
        for enforcer in (*self.plugins, *self.meshes):
            for condition in enforcer.conditions():
                comparisons += [atom for atom in atoms(condition) if isinstance(atom, Comparison)]
        return list(dict.fromkeys(comparisons))

    def keys(self, attribute: Attribute) -> set[str]:
        """Returns the keys of the labels that the policies use."""
        return {
            each.variable.key for each in self._comparisons if each.variable.attribute == attribute
        }

    @cached_property
    def _dividing_networks(self) -> list[tuple[str, ...]]:
        """The CIDRs in the policies for which it is unknown whether a new pod's address is in them."""
        networks = {
            each.values for each in self._comparisons if each.variable.attribute == "address"
        }
        return [
            cidrs for cidrs in networks if not isinstance(self.facts.new_pod_within(cidrs), bool)
        ]

    def traits(self, obj: Object, pod: Pod) -> Hashable:
        """Returns what the policies can tell pods apart by, except for labels."""
        networks = tuple(
            is_within(pod.ips or (pod.ip,), cidrs) for cidrs in self._dividing_networks
        )
        return (
            account_of(obj),
            networks,
            declared_ports(obj),
            tuple(mesh.proxy(obj) for mesh in self.meshes),
        )
