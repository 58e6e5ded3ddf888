"""The connections between workloads that a change opens or closes, according to the network policies."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import PLATFORM, UNASSIGNED, ObjectRef
from pytest_k8sha.rules.tenancy.network import admin, port_ranges, unevaluated
from pytest_k8sha.rules.tenancy.network.addons import NETWORK_ADDONS
from pytest_k8sha.rules.tenancy.network.cluster_view import declared_ports
from pytest_k8sha.rules.tenancy.network.endpoints import Namespace, Pod
from pytest_k8sha.rules.tenancy.network.evaluate import lets, selects, without_blanket_rules
from pytest_k8sha.rules.tenancy.network.policy import DIRECTIONS, Direction, Policy
from pytest_k8sha.rules.tenancy.network.port_ranges import PortRange
from pytest_k8sha.rules.workloads.namespaces import is_system
from pytest_k8sha.whatif.change.effects import Effect, harmful, unknown
from pytest_k8sha.whatif.change.manifests import Key

if TYPE_CHECKING:
    from pytest_k8sha.whatif.change.states import Rehearsal, State

_DNS = PortRange("UDP", 53, 53)


class _Network:
    """One pod for each workload, and the policies of each namespace."""

    def __init__(self, state: State) -> None:
        self.rules = state.network
        self.namespaces = {name_of(obj): Namespace.of(obj) for obj in state.snapshot["namespaces"]}
        self.policies: defaultdict[str, list[Policy]] = defaultdict(list)
        for policy in self.rules.policies:
            self.policies[policy.namespace].append(policy)

        self.pods: dict[str, Pod] = {}
        self.ports: dict[str, frozenset[tuple[str, int]]] = {}
        for workload, replicas in state.replicas.items():
            pods = (replica.pod for replica in replicas)
            running = [
                pod
                for pod in pods
                if value_at(pod, "status.podIP") and not pod["spec"].get("hostNetwork")
            ]
            if running and (namespace := self.namespaces.get(replicas[0].namespace)):
                self.pods[workload] = replace(
                    Pod.of(running[0], namespace), name=workload, node="", ips=()
                )
                self.ports[workload] = declared_ports(running[0])

    def selecting(self, pod: Pod, direction: Direction) -> list[Policy]:
        return [
            p
            for p in self.policies[pod.namespace.name]
            if direction in p.directions and selects(p, pod)
        ]

    def between(self, source: str, target: str) -> list[Policy]:
        return self.selecting(self.pods[source], "Egress") + self.selecting(
            self.pods[target], "Ingress"
        )

    def view(self, workload: str, directions: Iterable[Direction] = DIRECTIONS) -> object:
        """All that decides the connections at this end."""
        pod = self.pods[workload]
        labels = {key: value for key, value in pod.labels.items() if not key.endswith("-hash")}
        return (
            replace(pod, labels=labels),
            [self.selecting(pod, side) for side in directions],
            self.rules.admin,
        )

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

    def boundaries(self, source: str, target: str) -> Iterator[PortRange]:
        yield from (
            PortRange(protocol, number, number) for protocol, number in self.ports.get(target, ())
        )
        rules = (
            rule
            for policy in self.between(source, target)
            for side in DIRECTIONS
            for rule in policy.rules(side)
        )
        for entry in (entry for rule in rules for entry in rule.ports):
            if isinstance(entry.port, int):
                yield PortRange(entry.protocol, entry.port, entry.end_port or entry.port)

    def allowed(self, source: str, target: str, ports: Iterable[PortRange]) -> set[PortRange]:
        policies = self.between(source, target)
        ends = (self.pods[source], self.pods[target])
        return {
            port
            for port in ports
            if admin.evaluate(policies, self.rules.admin, *ends, port.protocol, port.start)
        }

    def external(self, workload: str, direction: Direction) -> set[str]:
        """The rules that can match addresses outside the cluster, as texts; ``*`` if all are allowed."""
        policies = self.selecting(self.pods[workload], direction)
        rules = [rule for policy in policies for rule in policy.rules(direction)]
        if not policies or any(not (rule.peers or rule.ports) for rule in rules):
            return {"*"}
        return {
            repr((block, port))
            for rule in rules
            for block in (
                [repr(peer.ip_block) for peer in rule.peers if peer.ip_block]
                if rule.peers
                else [""]
            )
            for port in list(map(repr, rule.ports)) or [""]
        }


def effects(rehearsal: Rehearsal, teams: Mapping[str, str]) -> Iterator[Effect]:
    """One effect for each pair of namespaces and outcome: first for DNS, then within a namespace, then the others.
    ``teams`` has the team of each namespace."""
    rehearsal.require("networkpolicies.networking.k8s.io")
    for key in sorted({*map(Key.of, rehearsal.custom_resources), *rehearsal.pruning.deleted}):
        addons = (
            addon
            for addon in NETWORK_ADDONS
            if key.group in {addon.group, addon.aggregated_group} - {""}
        )
        if any(key.kind in addon.kinds for addon in addons):
            yield unknown(
                key, "changes to the policies of network plugins and meshes are not evaluated"
            )

    before = _Network(rehearsal.before)
    after = _Network(rehearsal.after)
    for name, pod in after.pods.items():
        # A new workload is compared with the same pod under the earlier policies.
        namespace = before.namespaces.get(pod.namespace.name, Namespace(pod.namespace.name))
        after.pods[name] = pod.at(
            before.pods.setdefault(name, replace(pod, namespace=namespace)).ip
        )

    affected = sorted(name for name in after.pods if before.view(name) != after.view(name))
    pairs = {pair for a in affected for b in after.pods if a != b for pair in ((a, b), (b, a))}
    changes = []
    for source, target in sorted(pairs):
        for effect, ports in _compare(before, after, source, target, teams):
            is_dns = _DNS in ports and _DNS[:2] in after.ports[target]
            example = f"{'DNS: ' if is_dns else ''}{source} to {target} on {port_ranges.in_words(sorted(ports))}"
            is_within = after.pods[source].namespace == after.pods[target].namespace
            changes.append(((not is_dns, not is_within), effect, example))

    groups = grouped(
        (effect, example) for _, effect, example in sorted(changes, key=lambda change: change[0])
    )
    for effect, examples in groups.items():
        rest = f", and {len(examples) - 1} more" if examples[1:] else ""
        yield effect._replace(text=f"{effect.text} ({examples[0]}{rest})")

    for name in filter(before.ports.__contains__, affected):
        for direction in DIRECTIONS:
            rules = after.external(name, direction)
            if rules != {"*"} and before.external(name, direction) - rules:
                yield unknown(
                    name,
                    f"its {direction.lower()} rules may now block addresses outside the pod network",
                )


def _compare(
    before: _Network, after: _Network, source: str, target: str, teams: Mapping[str, str]
) -> Iterator[tuple[Effect, set[PortRange]]]:
    ports = port_ranges.ranges(
        [*before.boundaries(source, target), *after.boundaries(source, target)]
    )
    old = before.allowed(source, target, ports)
    new = after.allowed(source, target, ports)
    if old == new:
        return

    ends = after.pods[source], after.pods[target]
    origin, destination = (pod.namespace.name for pod in ends)
    owners = _team(origin, teams), _team(destination, teams)
    subject = Subject(ObjectRef.for_namespace(destination))
    is_foreign = len({*owners} - {PLATFORM}) == 2
    client, server = owners if is_foreign else (f"namespace {origin}", f"namespace {destination}")
    changed = (
        origin
        if before.view(target, ["Ingress"]) == after.view(target, ["Ingress"])
        else destination
    )

    def failure(text: str, code: str, *, allowed: bool) -> Effect:
        names = unevaluated.names(after.rules.overruling(*ends, allowed=allowed))
        effect = harmful(
            subject, text, f"{code}:{origin}", unless=names and f"{names} may overrule that"
        )
        return effect._replace(namespace=changed)

    if new - old:
        text = (
            "a connection within it is now allowed"
            if origin == destination
            else f"{client} now reaches {server}"
        )
        yield (
            failure(text, "newly-reachable", allowed=True) if is_foreign else Effect(subject, text),
            new - old,
        )
    if not {source, target} <= before.ports.keys():
        return

    declared = after.ports[target]
    lost = {port for port in old - new if not declared or (port.protocol, port.start) in declared}
    if lost:
        is_within = origin == destination
        text = (
            "a connection within it is now blocked"
            if is_within
            else f"{client} no longer reaches {server}"
        )
        was_admitted = bool(before.selecting(before.pods[target], "Ingress"))
        # A rule that admits every source does not show that another team needs the connection.
        if is_foreign:
            was_admitted = any(before.is_named(source, target, port) for port in lost)
        if (
            _DNS in lost
            or (was_admitted and not old.issuperset(ports))
            or (not new and (was_admitted or is_within))
        ):
            yield failure(text, "connection-lost", allowed=False), lost
        else:
            effect = unknown(
                subject, f"{text}; the copy cannot tell whether the connection is in use"
            )
            yield effect._replace(namespace=changed), lost


def _team(namespace: str, teams: Mapping[str, str]) -> str:
    team = teams.get(namespace, PLATFORM if is_system(namespace) else UNASSIGNED)
    return {PLATFORM: PLATFORM, UNASSIGNED: f"namespace {namespace}"}.get(team, f"team {team}")
