"""The connections between workloads that a change opens or closes, according to the network policies.

A connection that opens between two teams fails. One that closes fails if it is DNS, or if the earlier policies suggest
that it is needed; otherwise it is inconclusive, since the copy has no traffic.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.model import PLATFORM, UNASSIGNED, ObjectRef
from pytest_k8sha.models.network import port_ranges, unevaluated
from pytest_k8sha.models.network.addons import NETWORK_ADDONS
from pytest_k8sha.models.network.cluster_view import declared_ports
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.network.evaluate import lets, selects, without_blanket_rules
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction, Policy
from pytest_k8sha.models.network.port_ranges import PortRange
from pytest_k8sha.models.workloads.namespaces import is_system
from pytest_k8sha.whatif.change.effects import harmful

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.change.states import Rehearsal, State

_DNS = PortRange("UDP", 53, 53)


class _Network:
    """One pod for each workload, and the policies of each namespace."""

    def __init__(self, state: State) -> None:
        self.rules = state.network
        self.namespaces = {name_of(obj): Namespace.of(obj) for obj in state.snapshot["namespaces"]}
        self.evaluator = self.rules.evaluator()
        self.policies: defaultdict[str, list[Policy]] = defaultdict(list)
        for policy in self.rules.policies:
            self.policies[policy.namespace].append(policy)

        self.pods: dict[str, Pod] = {}
        self.ports: dict[str, frozenset[tuple[str, int]]] = {}
        """The ports that each workload declares. Only the workloads that run in this state have an entry."""
        for workload, replicas in state.replicas.items():
            running = [replica.pod for replica in replicas if _is_on_pod_network(replica.pod)]
            namespace = self.namespaces.get(replicas[0].namespace)
            if running and namespace:
                # Without the name, node and addresses, which every rollout changes.
                pod = Pod.of(running[0], namespace)
                self.pods[workload] = replace(pod, name=workload, node="", ips=())
                self.ports[workload] = declared_ports(running[0])

    def selecting(self, pod: Pod, direction: Direction) -> list[Policy]:
        """Returns the policies that restrict the traffic of a pod in one direction."""
        policies = self.policies[pod.namespace.name]
        return [p for p in policies if direction in p.directions and selects(p, pod)]

    def between(self, source: str, target: str) -> list[Policy]:
        """Returns the policies that apply to a connection between two workloads."""
        egress = self.selecting(self.pods[source], "Egress")
        ingress = self.selecting(self.pods[target], "Ingress")
        return egress + ingress

    def view(self, workload: str, directions: Iterable[Direction] = DIRECTIONS) -> object:
        """Returns all that decides a workload's connections at its own end, to compare it before and after."""
        pod = self.pods[workload]
        # Labels such as pod-template-hash change with every rollout.
        labels = {key: value for key, value in pod.labels.items() if not key.endswith("-hash")}
        policies = [self.selecting(pod, side) for side in directions]
        return replace(pod, labels=labels), policies, self.rules.admin

    def is_named(self, source: str, target: str, port: PortRange) -> bool:
        """Whether a rule at either end allows the connection by naming the other end."""
        client = self.pods[source]
        server = self.pods[target]
        sides: dict[Direction, tuple[Pod, Pod]] = {
            "Egress": (client, server),
            "Ingress": (server, client),
        }
        return any(
            lets(policy, direction, peer, server, port.protocol, port.start)
            for direction, (pod, peer) in sides.items()
            for policy in without_blanket_rules(self.selecting(pod, direction))
        )

    def admits_on_purpose(
        self, source: str, target: str, ports: set[PortRange], *, is_between_teams: bool
    ) -> bool:
        """Whether the policies suggest that a connection is needed."""
        # A rule that admits every source does not show that another team needs the connection.
        if is_between_teams:
            return any(self.is_named(source, target, port) for port in ports)
        return bool(self.selecting(self.pods[target], "Ingress"))

    def in_use(self, target: str, ports: set[PortRange]) -> set[PortRange]:
        """A port that a workload does not declare is taken to be unused, unless it declares none."""
        declared = self.ports[target]
        return {port for port in ports if not declared or (port.protocol, port.start) in declared}

    def boundaries(self, source: str, target: str) -> Iterator[PortRange]:
        """Yields the ports that the target declares or a policy names. Between them, the answer cannot change."""
        for protocol, number in self.ports.get(target, ()):
            yield PortRange(protocol, number, number)

        for policy, direction in product(self.between(source, target), DIRECTIONS):
            for rule in policy.rules(direction):
                for entry in rule.ports:
                    if isinstance(entry.port, int):
                        yield PortRange(entry.protocol, entry.port, entry.end_port or entry.port)

    def allowed(self, source: str, target: str, ports: Iterable[PortRange]) -> set[PortRange]:
        ends = (self.pods[source], self.pods[target])
        return {port for port in ports if self.evaluator.evaluate(*ends, port.protocol, port.start)}

    def external(self, workload: str, direction: Direction) -> set[str]:
        """Returns a text for each IP block and port that is allowed outside the cluster; ``*`` if all are."""
        policies = self.selecting(self.pods[workload], direction)
        if not policies:
            return {"*"}

        allowed: set[str] = set()
        for policy in policies:
            for rule in policy.rules(direction):
                if not rule.peers and not rule.ports:
                    return {"*"}

                # An empty text stands for all addresses, or for all ports.
                blocks = [repr(peer.ip_block) for peer in rule.peers if peer.ip_block]
                if not rule.peers:
                    blocks = [""]
                ports = [repr(port) for port in rule.ports] or [""]
                allowed.update(repr(pair) for pair in product(blocks, ports))
        return allowed


def _is_on_pod_network(pod: Object) -> bool:
    return bool(value_at(pod, "status.podIP")) and not pod["spec"].get("hostNetwork")


def effects(rehearsal: Rehearsal, teams: Mapping[str, str]) -> Iterator[Finding]:
    """Yields the connections that a change opens or closes. ``teams`` has the team of each namespace."""
    rehearsal.require("networkpolicies.networking.k8s.io")
    for key in sorted({*map(Key.of, rehearsal.custom_resources), *rehearsal.pruning.deleted}):
        if _is_add_on_policy(key):
            reason = "changes to the policies of network plugins and meshes are not evaluated"
            yield Finding.inconclusive(key, reason)

    before = _Network(rehearsal.before)
    after = _Network(rehearsal.after)
    _align_pods(before, after)

    affected = sorted(name for name in after.pods if before.view(name) != after.view(name))
    yield from _changed_connections(before, after, affected, teams)

    for name in affected:
        if name not in before.ports:  # a new workload loses nothing
            continue

        for direction in DIRECTIONS:
            allowed = after.external(name, direction)
            if allowed != {"*"} and before.external(name, direction) - allowed:
                text = (
                    f"its {direction.lower()} rules may now block addresses outside the pod network"
                )
                yield Finding.inconclusive(name, text)


def _is_add_on_policy(key: Key) -> bool:
    for addon in NETWORK_ADDONS:
        groups = {addon.group, addon.aggregated_group} - {""}
        if key.group in groups and key.kind in addon.kinds:
            return True
    return False


def _align_pods(before: _Network, after: _Network) -> None:
    """Gives each workload its earlier address, so that a rollout alone changes no connection.

    A new workload is added to ``before``, and so compared with the same pod under the earlier policies.
    """
    for name, pod in after.pods.items():
        namespace = before.namespaces.get(pod.namespace.name, Namespace(pod.namespace.name))
        earlier = before.pods.setdefault(name, replace(pod, namespace=namespace))
        after.pods[name] = pod.at(earlier.ip)


def _changed_connections(
    before: _Network, after: _Network, affected: list[str], teams: Mapping[str, str]
) -> Iterator[Finding]:
    """Yields one finding for each pair of namespaces and outcome: first DNS, then within a namespace, then the rest."""
    pairs = set()
    for one, other in product(affected, after.pods):
        if one != other:
            pairs.update([(one, other), (other, one)])

    changes = []
    for source, target in sorted(pairs):
        for finding, ports in _compare(before, after, source, target, teams):
            is_dns = _DNS in ports and (_DNS.protocol, _DNS.start) in after.ports[target]
            is_within = after.pods[source].namespace == after.pods[target].namespace
            prefix = "DNS: " if is_dns else ""
            example = f"{prefix}{source} to {target} on {port_ranges.in_words(sorted(ports))}"
            changes.append(((not is_dns, not is_within), finding, example))

    changes.sort(key=lambda change: change[0])
    groups = grouped((finding, example) for _, finding, example in changes)
    for finding, examples in groups.items():
        rest = f", and {len(examples) - 1} more" if len(examples) > 1 else ""
        yield replace(finding, seen=f"{finding.seen} ({examples[0]}{rest})")


def _compare(
    before: _Network, after: _Network, source: str, target: str, teams: Mapping[str, str]
) -> Iterator[tuple[Finding, set[PortRange]]]:
    """Yields a finding for the ports that open from one workload to another, and one for those that close."""
    boundaries = [*before.boundaries(source, target), *after.boundaries(source, target)]
    ports = port_ranges.ranges(boundaries)
    old = before.allowed(source, target, ports)
    new = after.allowed(source, target, ports)
    if old == new:
        return

    ends = after.pods[source], after.pods[target]
    origin = after.pods[source].namespace.name
    destination = after.pods[target].namespace.name
    subject = ObjectRef.for_namespace(destination)
    is_within = origin == destination

    client = _team(origin, teams)
    server = _team(destination, teams)
    is_between_teams = len({client, server} - {PLATFORM}) == 2
    if not is_between_teams:
        client = f"namespace {origin}"
        server = f"namespace {destination}"

    # The finding goes to the team of the end that has changed.
    is_target_unchanged = before.view(target, ["Ingress"]) == after.view(target, ["Ingress"])
    changed_namespace = origin if is_target_unchanged else destination

    def failure(text: str, code: str, *, allowed: bool) -> Finding:
        names = unevaluated.names(after.rules.overruling(*ends, allowed=allowed))
        unless = f"{names} may overrule that" if names else ""
        finding = harmful(subject, text, f"{code}:{origin}", unless=unless)
        return replace(finding, namespace=changed_namespace)

    opened = new - old
    if opened:
        text = f"{client} now reaches {server}"
        if is_within:
            text = "a connection within it is now allowed"

        if is_between_teams:
            yield failure(text, "newly-reachable", allowed=True), opened
        else:
            yield Finding.passed(subject, text), opened

    if source not in before.ports or target not in before.ports:
        return  # a new workload had no connections

    lost = after.in_use(target, old - new)
    if not lost:
        return

    text = f"{client} no longer reaches {server}"
    if is_within:
        text = "a connection within it is now blocked"

    was_admitted = before.admits_on_purpose(source, target, lost, is_between_teams=is_between_teams)
    were_ports_chosen = was_admitted and not old.issuperset(ports)
    is_cut_off = not new and (was_admitted or is_within)
    if _DNS in lost or were_ports_chosen or is_cut_off:
        yield failure(text, "connection-lost", allowed=False), lost
    else:
        text = f"{text}; the copy cannot tell whether the connection is in use"
        yield Finding.inconclusive(subject, text, namespace=changed_namespace), lost


def _team(namespace: str, teams: Mapping[str, str]) -> str:
    """Returns how a finding names the owner of a namespace. A namespace without a team counts as its own team."""
    team = teams.get(namespace, PLATFORM if is_system(namespace) else UNASSIGNED)
    if team == PLATFORM:
        return PLATFORM
    return f"namespace {namespace}" if team == UNASSIGNED else f"team {team}"
