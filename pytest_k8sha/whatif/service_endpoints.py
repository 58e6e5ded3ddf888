"""The ready endpoints of each Service after the loss of nodes.

A workload can recover while its Service does not: the Service may select only some of its pods, or a label that a new
pod lacks, or have no selector at all. Most Services select all pods of their workloads, by the labels of the templates.
Those have the result of their workloads, and get none of their own.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, service_name_of
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, namespace_of
from pytest_k8sha.core.kubernetes.owners import is_mirror_pod
from pytest_k8sha.core.kubernetes.ports import target_container, target_of, target_port_number
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.models.workloads import unmanaged_pods
from pytest_k8sha.models.workloads.state import is_metrics_port
from pytest_k8sha.whatif import service_addresses
from pytest_k8sha.whatif.next_pods import NextPods
from pytest_k8sha.whatif.outcomes import NOT_SELECTED, Cause, ServiceEffect, WorkloadEffect

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Replica, Source
    from pytest_k8sha.whatif.rescheduling import Rescheduling
    from pytest_k8sha.whatif.service_addresses import NodeAddresses

SLICES = "endpointslices.discovery.k8s.io"
_ANY_PORT = {"port": -1}
"""Stands for the ports of a headless Service that declares none. No container has this number."""


@dataclass(eq=False)
class Endpoints:
    """The ready endpoints of a port of a Service."""

    service: Object
    port: Object
    pods: Sequence[Replica]
    nodes: Sequence[str] = ()
    """For a Service without a selector, the nodes whose own addresses are endpoints."""
    external: int = 0
    """The number of endpoints outside the cluster."""

    @property
    def selector(self) -> Mapping[str, str]:
        return self.service["spec"].get("selector") or {}


class ServiceEndpoints:
    """The endpoints that the results of the workloads do not cover, and what a loss does to them."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._next_pods = NextPods(source)

        selected = list(_selected(source))
        listed = list(_listed(source))
        uncovered = [item for item in selected if not self._follows_workloads(item)]
        members = _addresses_of_members(source, uncovered)
        judged = [item for item in uncovered if item not in members] + listed

        serving = [item.service for item in (*selected, *listed) if item not in members]
        self._addresses = _node_addresses(source, serving)

        self._by_node: defaultdict[str, list[Endpoints]] = defaultdict(list)
        self._by_pod: defaultdict[Replica, list[Endpoints]] = defaultdict(list)
        for endpoints in judged:
            for node in (*endpoints.nodes, *(replica.node for replica in endpoints.pods)):
                self._by_node[node].append(endpoints)
            for replica in endpoints.pods:
                self._by_pod[replica].append(endpoints)

    def on_node(self, node: str) -> Sequence[Endpoints | NodeAddresses]:
        """Returns the endpoints or addresses of each Service once for each of them that is on the node."""
        addresses = [item for item in self._addresses if node in item.nodes.values()]
        return [*self._by_node.get(node, ()), *addresses]

    def effects(
        self, state: Rescheduling, workloads: Mapping[str, WorkloadEffect]
    ) -> list[ServiceEffect]:
        """Returns the effect on each Service that has lost a ready endpoint, or all its external addresses."""
        affected = [item for node in sorted(state.lost) for item in self._by_node.get(node, ())]
        affected += [item for victim in state.victims for item in self._by_pod.get(victim, ())]

        effects: list[ServiceEffect] = []
        for endpoints in dict.fromkeys(affected):
            effect = self._effect(endpoints, state, workloads)
            if effect not in effects:  # the ports of a Service usually have the same endpoints
                effects.append(effect)

        effects += filter(None, (item.effect(state.lost) for item in self._addresses))
        return sorted(effects, key=lambda effect: effect.service)

    def _follows_workloads(self, endpoints: Endpoints) -> bool:
        """Whether these are all ready pods of some workloads, and their replacements are endpoints too."""
        counts = Counter(replica.workload for replica in endpoints.pods)
        if any(count != self._source.ready[workload] for workload, count in counts.items()):
            return False
        return not any(self._lacks(endpoints, replica) for replica in endpoints.pods)

    def _effect(
        self, endpoints: Endpoints, state: Rescheduling, workloads: Mapping[str, WorkloadEffect]
    ) -> ServiceEffect:
        lost_pods = [r for r in endpoints.pods if r.node in state.lost or r in state.victims]
        lost_nodes = [node for node in endpoints.nodes if node in state.lost]
        before = len(endpoints.pods) + len(endpoints.nodes) + endpoints.external
        lowest = before - len(lost_pods) - len(lost_nodes)

        # The pods of a DaemonSet are meant to go with their nodes, as long as some remain.
        if lowest and endpoints.selector:
            before -= sum(replica.belongs_to_node for replica in lost_pods)
            lost_pods = [replica for replica in lost_pods if not replica.belongs_to_node]

        effect = ServiceEffect(Subject(endpoints.service), before, lowest, after=lowest)
        if not endpoints.selector:
            _add_unknown_writer(effect, lost_pods)
            return effect

        for replica in lost_pods:
            workload = workloads.get(replica.workload)
            if workload and workload not in effect.workloads:
                effect.workloads.append(workload)
            self._add_lost_pod(effect, endpoints, replica, state)

        effect.conditions = list(dict.fromkeys(effect.conditions))
        return effect

    def _add_lost_pod(
        self, effect: ServiceEffect, endpoints: Endpoints, replica: Replica, state: Rescheduling
    ) -> None:
        if replica.belongs_to_node:
            effect.conditions.append(f"{replica.owner} gets a pod on another node")
            return

        lacking = self._lacks(endpoints, replica)
        if not lacking and replica in state.missing:
            effect.cause = effect.cause or state.missing[replica]
        elif not lacking:
            effect.after += 1
            effect.conditions += [item for lost in effect.workloads for item in lost.conditions]
        elif replica.operator:
            effect.conditions.append(
                f"the operator of {replica.operator} gives another pod {lacking}"
            )
        elif self._may_be_changed(endpoints, replica):
            effect.conditions.append(
                f"something gives another pod {lacking}, which the template of {replica.owner} lacks"
            )
            effect.is_unattended = True
        else:
            effect.cause = Cause(NOT_SELECTED, f"a new pod of {replica.owner} lacks {lacking}")

    def _lacks(self, endpoints: Endpoints, replica: Replica) -> str:
        """Returns what keeps the replacement of a pod from being an endpoint; empty if nothing does."""
        next_pod = self._next_pods.of(replica)
        selector = endpoints.selector
        labels = {
            key: value for key, value in selector.items() if next_pod.labels.get(key) != value
        }
        if labels:
            return f"the label {text(labels)}"

        had_port = target_container(endpoints.port, replica.pod["spec"])
        if had_port and not target_container(endpoints.port, next_pod.pod["spec"]):
            return f"the port {target_of(endpoints.port)}"
        return ""

    def _may_be_changed(self, endpoints: Endpoints, replica: Replica) -> bool:
        """Whether a webhook, the application itself or an unknown controller may make a new pod an endpoint."""
        next_pod = self._next_pods.of(replica)
        spec = replica.pod["spec"]
        has_own_account = spec.get("serviceAccountName", "default") != "default"
        if next_pod.is_mutated or has_own_account:
            return True

        # A label that only some pods have is a role.
        if len(endpoints.pods) < self._source.ready[replica.workload]:
            return True

        # A program can listen on a port that it does not declare.
        has_labels = endpoints.selector.items() <= next_pod.labels.items()
        return has_labels and target_port_number(endpoints.port, next_pod.pod["spec"]) is not None


def _add_unknown_writer(effect: ServiceEffect, lost_pods: Sequence[Replica]) -> None:
    """Kubernetes neither removes nor replaces an endpoint of a Service without a selector."""
    operators = sorted({replica.operator for replica in lost_pods} - {""})
    writer = f"the operator of {operators[0]}" if operators else "something"
    effect.conditions.append(f"{writer} updates its endpoints, since it has no selector")
    effect.is_unattended = not operators


def with_unread_endpoints(source: Source) -> Iterator[Object]:
    """Yields the Services without a selector, if their endpoints could not be read."""
    if SLICES in source.snapshot.unread:
        yield from filter(_has_listed_endpoints, source.snapshot["services"])


def _client_ports(service: Object) -> list[Object]:
    """Returns the ports of a Service that are not for metrics."""
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        return []
    return [port for port in spec.get("ports") or [_ANY_PORT] if not is_metrics_port(port)]


def _selected(source: Source) -> Iterator[Endpoints]:
    """Yields the endpoints of the Services that have a selector, for each port."""
    selectors_in = source.inventory.indexes.service_selectors
    pods: dict[int, list[Replica]] = defaultdict(list)
    for replica in source.replicas:
        if replica.ready:
            for service in selectors_in(replica.namespace).matching(labels_of(replica.pod)):
                pods[id(service)].append(replica)

    for service in source.inventory.services:
        selected = pods.get(id(service), [])
        # With this policy, a client only needs the endpoint on its own node.
        is_node_local = service["spec"].get("internalTrafficPolicy") == "Local"
        if is_node_local or not all(_is_judged(source, replica) for replica in selected):
            continue

        for port in _client_ports(service):
            serving = [r for r in selected if target_port_number(port, r.pod["spec"]) is not None]
            if serving:
                yield Endpoints(service, port, serving)


def _is_judged(source: Source, replica: Replica) -> bool:
    """Whether a pod is meant to keep serving. The control plane has a result of its own."""
    if replica.workload:
        return True
    if is_mirror_pod(replica.pod):
        return replica.node not in source.control_plane.nodes

    is_temporary = unmanaged_pods.runs_to_completion(replica.pod) or replica.is_auxiliary
    return not (is_temporary or replica.skip_reason or replica.returns_to_node)


def _addresses_of_members(source: Source, candidates: Sequence[Endpoints]) -> set[Endpoints]:
    """Returns the Services of which each member of a workload has one, such as ``broker-0`` and ``broker-1``.

    Their clients know all of them, so the workload's result counts.
    """
    series: defaultdict[tuple[str, ...], list[Endpoints]] = defaultdict(list)
    for endpoints in candidates:
        words = name_of(endpoints.service).split("-")
        for index, word in enumerate(words):
            if all(word in name_of(replica.pod).split("-") for replica in endpoints.pods):
                others = (*words[:index], "*", *words[index + 1 :])
                series[endpoints.pods[0].workload, *others].append(endpoints)

    members = set()
    for (workload, *_), group in series.items():
        pods = {replica for endpoints in group for replica in endpoints.pods}
        names = {name_of(endpoints.service) for endpoints in group}
        ready = {replica for replica in source.by_workload[workload] if replica.ready}
        if len(names) > 1 and pods == ready:
            members.update(group)
    return members


def _has_listed_endpoints(service: Object) -> bool:
    """Whether something other than a selector decides the endpoints of a Service for clients."""
    is_api_server = (namespace_of(service), name_of(service)) == ("default", "kubernetes")
    has_selector = bool(service["spec"].get("selector"))
    return bool(_client_ports(service)) and not (has_selector or is_api_server)


def _listed(source: Source) -> Iterator[Endpoints]:
    """Yields the endpoints of the Services without a selector, as their EndpointSlices list them."""
    services = list(filter(_has_listed_endpoints, source.snapshot["services"]))
    if not services:
        return

    slices = grouped(((namespace_of(s), service_name_of(s)), s) for s in source.snapshot[SLICES])
    pods = _pods_by_address(source)
    nodes = source.node_by_address
    for service in services:
        own_pods: dict[Replica, None] = {}
        own_nodes = set()
        external = set()
        for endpoint in ready_endpoints(slices.get((namespace_of(service), name_of(service)), ())):
            target = endpoint.get("targetRef") or {}
            address = endpoint["addresses"][0]
            pod = pods.get(f"{target.get('namespace')}/{target.get('name')}") or pods.get(address)
            if target.get("kind") == "Node":  # it stands for the node, as that of a kubelet does
                continue
            if pod:
                own_pods[pod] = None
            elif node := nodes.get(address) or endpoint.get("nodeName"):
                own_nodes.add(node)
            else:
                external.add(address)

        port = _client_ports(service)[0]
        yield Endpoints(service, port, list(own_pods), sorted(own_nodes), len(external))


def _node_addresses(source: Source, serving: Sequence[Object]) -> list[NodeAddresses]:
    """Returns the Services that depend on addresses of nodes, among these and those of type ExternalName."""
    aliases = [s for s in source.snapshot["services"] if s["spec"].get("type") == "ExternalName"]
    services = {id(service): service for service in (*serving, *aliases)}
    return list(service_addresses.on_nodes(services.values(), source.node_by_address))


def _pods_by_address(source: Source) -> dict[str, Replica]:
    """Returns the pods by ``NAMESPACE/NAME``, and by each address that is not their node's."""
    pods = {}
    for replica in source.replicas:
        pods[f"{replica.namespace}/{name_of(replica.pod)}"] = replica
        if not replica.pod["spec"].get("hostNetwork"):
            status = replica.pod.get("status") or {}
            for entry in status.get("podIPs") or [{"ip": status.get("podIP", "")}]:
                pods[entry["ip"]] = replica
    return pods
