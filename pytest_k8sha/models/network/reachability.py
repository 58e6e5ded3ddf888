"""Computes which workloads a tenant can reach under the policies of Kubernetes, network plugins and meshes together.
No packets are sent.

A tenant chooses the labels and the service account of a new pod, and whether it joins a mesh. These stay variables, and
a workload is closed only if no choice opens it, whatever the parts that are not evaluated do.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.ports import protocol_of
from pytest_k8sha.models.network import pod_facts, resolvers, witness
from pytest_k8sha.models.network.cluster_view import declared_ports
from pytest_k8sha.models.network.conditions import (
    Atom,
    Comparison,
    Condition,
    Ports,
    Unknown,
    Variable,
    all_of,
    any_of,
    assign,
    assuming,
    atoms,
    negate,
    port_segments,
)
from pytest_k8sha.models.network.connection_paths import Path, Stage, Tunnel
from pytest_k8sha.models.network.endpoints import TCP, Namespace
from pytest_k8sha.models.network.evaluate import STRANGER
from pytest_k8sha.models.network.kubernetes_steps import KubernetesPolicies, not_isolated
from pytest_k8sha.models.network.openings import (
    Admission,
    Opening,
    Result,
    TenantPods,
    Workload,
    from_visitors,
)
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction, Policy
from pytest_k8sha.models.network.rules import IP_BLOCK
from pytest_k8sha.models.network.steps import AllowRule, OrderedRule, Steps

if TYPE_CHECKING:
    from pytest_k8sha.models.network.addon_policies import AddonPolicies
    from pytest_k8sha.models.network.port_ranges import PortRange
    from pytest_k8sha.models.network.resolvers import Resolver
    from pytest_k8sha.models.network.witness import Witness

_BY_IP_BLOCK = Variable("source", "request", "ipBlock")
"""Has a value if a connection relies on an ipBlock that matches pods, which not every network plugin does."""


class ConditionResult(NamedTuple):
    """Whether some pod satisfies a condition.

    ``values`` are those with which a condition is certain to hold. Without them, ``doubts`` say why it still may.
    """

    values: Witness | None = None
    doubts: tuple[str, ...] = ()


class _Reason(NamedTuple):
    """Why a connection is allowed. Only connections with the same reason share an `Opening`, which has these fields."""

    why: tuple[str, ...]
    admission: Admission
    declared: bool
    ip_block: bool


class _Access(NamedTuple):
    """An `Opening` without its ends, which workloads with the same policies share."""

    pods: tuple[str, ...]
    ports: tuple[PortRange, ...]
    reason: _Reason
    rules: tuple[AllowRule, ...]


@dataclass
class _Search:
    """Collects what the pods of one tenant reach of a workload."""

    ports: dict[_Reason, dict[tuple[str, ...], list[PortRange]]] = field(default_factory=dict)
    """For each reason, the ports by the names of the pods that reach them."""
    rules: dict[_Reason, dict[AllowRule, None]] = field(default_factory=dict)
    doubts: list[str] = field(default_factory=list)

    def add(
        self, reason: _Reason, pods: tuple[str, ...], port: PortRange, rules: Iterable[AllowRule]
    ) -> None:
        self.ports.setdefault(reason, {}).setdefault(pods, []).append(port)
        self.rules.setdefault(reason, {}).update(dict.fromkeys(rules))

    @cached_property
    def accesses(self) -> list[_Access]:
        """Joins the pods that reach the same ports for the same reason. Read it after the last `add`."""
        accesses = []
        for reason, by_pods in self.ports.items():
            rules = tuple(self.rules[reason])
            by_ports = grouped((tuple(ports), pods) for pods, ports in by_pods.items())
            for ports, groups in by_ports.items():
                accesses.append(_Access(tuple(chain(*groups)), ports, reason, rules))
        return accesses


class _Target(NamedTuple):
    """The decisions at the workloads of a tenant, by the numbers of their paths."""

    numbers: list[int]
    """For each workload, the number of its path."""
    conditions: dict[int, Condition]
    any_workload: Condition
    """When at least one workload admits a connection."""
    visitors: Condition


class Reachability:
    """Evaluates reachability under all policies. A direction that is not in ``directions`` is left open."""

    def __init__(
        self,
        addons: AddonPolicies,
        kubernetes: KubernetesPolicies,
        directions: Sequence[Direction] = DIRECTIONS,
    ) -> None:
        self._addons = addons
        self.kubernetes = kubernetes
        self._directions = directions
        self._facts = addons.facts
        self._results: dict[tuple[str, str], Result] = {}
        self._targets: dict[str, _Target] = {}

        # Most namespaces and workloads have the same policies, and so the same conditions.
        self._numbers: dict[Path, int] = {}
        self._paths: list[Path] = []
        self._searches: dict[Hashable, _Search] = {}
        self._stage = cache(self._new_stage)
        self._egress = cache(self._new_egress)
        self._admits_stranger = cache(self._new_admits_stranger)
        self._answer = cache(_answer)
        self._condition = cache(lambda path: path.condition)

    def only(self, direction: Direction) -> Reachability:
        """Returns an evaluation in which only the policies of one direction apply."""
        return Reachability(self._addons, self.kubernetes, [direction])

    def with_policies(self, changed: Mapping[str, Sequence[Policy]]) -> Reachability:
        """Returns an evaluation in which some namespaces have other NetworkPolicies."""

        def policies_of(namespace: str) -> Sequence[Policy]:
            return changed.get(namespace, self.kubernetes.policies_of(namespace))

        kubernetes = replace(self.kubernetes, policies_of=policies_of)
        return Reachability(self._addons, kubernetes, self._directions)

    def allows(self, source: Workload, target: Workload, protocol: str, port: int) -> bool | None:
        """Returns whether a running pod can connect to a port; None if that depends on something not evaluated."""
        namespace = source.pod.namespace
        egress = self._egress_towards(namespace, target, relabelled=False)
        path = self._inbound(target)._replace(egress=egress)
        path = path.assigned(
            resolvers.of_namespace("source", namespace), self._facts.of_workload("source", source)
        )
        answer = _answer(assign(path.condition, resolvers.of_port(protocol, port)))
        return None if answer.doubts else answer.values is not None

    def between(self, source: TenantPods, target: TenantPods) -> Result:
        """Returns what the running and the new pods of one tenant reach of another."""
        key = source.name, target.name
        if key not in self._results:
            self._results[key] = self._evaluate(source, target, relabelled=False)
        return self._results[key]

    def after_relabelling(
        self, source: TenantPods, namespace: Namespace, target: TenantPods
    ) -> set[Workload]:
        """Returns the workloads that the source may reach if it changes the labels of one of its namespaces."""
        new_pods = replace(source, namespaces=(namespace,), workloads=())
        return self._evaluate(new_pods, target, relabelled=True).possibly_reached

    def _evaluate(self, source: TenantPods, target: TenantPods, *, relabelled: bool) -> Result:
        """Searches the path from each namespace of the source to each workload of the target. Equal paths are
        searched once."""
        inbound = self._decisions_at(target)
        facts: dict[Namespace, Resolver] = {}
        for namespace in source.namespaces:
            in_namespace = pod_facts.of_namespace("source", namespace, relabelled=relabelled)
            if assign(inbound.any_workload, in_namespace) is not False:
                facts[namespace] = in_namespace

        result = Result()
        if not facts:
            return result  # the usual case between isolated tenants

        admitted = {
            number: tuple(each for each in facts if assign(condition, facts[each]) is not False)
            for number, condition in inbound.conditions.items()
        }

        def search_for(workload: Workload, number: int) -> _Search:
            namespaces = admitted[number]
            stages = tuple(
                self._egress_towards(each, workload, relabelled=relabelled) for each in namespaces
            )
            key = source.name, namespaces, relabelled, stages, number, inbound.visitors
            search = self._searches.get(key)
            if search is None:
                search = self._searches[key] = _Search()
                for each, egress in zip(namespaces, stages, strict=True):
                    path = self._paths[number]._replace(egress=egress)
                    self._search(search, path, source, each, facts[each], inbound.visitors)
            return search

        # Without rules for egress, only the decisions at a workload matter.
        is_egress_constant = all(self._stage(each.name, "Egress").is_constant for each in facts)
        by_number: dict[int, _Search] = {}
        for workload, number in zip(target.workloads, inbound.numbers, strict=True):
            if not (is_egress_constant and number in by_number):
                by_number[number] = search_for(workload, number)

            search = by_number[number]
            for pods, ports, reason, rules in search.accesses:
                result.openings.append(Opening(source.name, pods, workload, ports, *reason, rules))
            if search.doubts:
                result.doubts[workload] = list(dict.fromkeys(search.doubts))
        return result

    def _decisions_at(self, target: TenantPods) -> _Target:
        if target.name not in self._targets:
            numbers = [self._number(self._inbound(workload)) for workload in target.workloads]
            conditions = {n: self._condition(self._paths[n]) for n in dict.fromkeys(numbers)}
            any_workload = any_of(conditions.values())
            self._targets[target.name] = _Target(
                numbers, conditions, any_workload, from_visitors(target.visitors)
            )
        return self._targets[target.name]

    def _number(self, path: Path) -> int:
        """Gives equal paths the same number, which is much faster to look up than a path."""
        number = self._numbers.setdefault(path, len(self._paths))
        if number == len(self._paths):
            self._paths.append(path)
        return number

    def _new_stage(self, namespace: str, direction: Direction) -> Stage:
        """Returns the decision of the network for the pods of a namespace."""
        if direction not in self._directions:
            return _open_stage(direction)

        kubernetes = self.kubernetes
        variants: dict[str, Steps] = {}
        for plugin in self._addons.plugins:
            variants.update(plugin.steps(namespace, direction, kubernetes))

        if not variants:
            # No plugin has policies of its own, so those of Kubernetes apply as specified.
            ip_blocks: Condition = Comparison(_BY_IP_BLOCK, "exists")
            if self._addons.ip_block_in_doubt:
                ip_blocks = Unknown(IP_BLOCK)
            policies = kubernetes.network_policies(namespace, direction, ip_blocks)
            variants[""] = kubernetes.steps(direction, policies)

        return Stage(tuple(variants.values()), tuple(variants))

    def _new_egress(self, source: Namespace, target: Namespace, relabelled: bool) -> Stage:  # noqa: FBT001
        return self._stage(source.name, "Egress").assigned(
            pod_facts.of_namespace("target", target),
            pod_facts.of_namespace("source", source, relabelled=relabelled),
        )

    def _inbound(self, target: Workload) -> Path:
        """Returns the decisions at a workload, for any source."""
        namespace = target.pod.namespace
        facts = (
            resolvers.of_namespace("target", namespace),
            self._facts.of_workload("target", target),
        )
        ingress = self._stage(namespace.name, "Ingress").assigned(*facts)
        if "Ingress" not in self._directions:
            return Path(_open_stage("Egress"), ingress)

        proxies = []
        tunnel = None
        for mesh in self._addons.meshes:
            proxy = mesh.inbound(target)
            if not proxy:
                continue

            steps = proxy.steps
            if proxy.exists:
                # A proxy lets all UDP and SCTP through. Only the ports in use are reported; see `UNFILTERED`.
                in_use = self._used_without_tcp(target, ingress)
                unfiltered = OrderedRule(
                    in_use, "allow", f"{mesh.name} filters only TCP", default=True
                )
                steps = unfiltered, OrderedRule(Ports(TCP, negated=True), "deny"), *steps

            proxies.append(Stage((steps,)).assigned(*facts))
            if proxy.tunnel:
                tunnel = Tunnel(mesh.member, proxy.tunnel, proxy.always_tunnels)

        return Path(_open_stage("Egress"), ingress, tuple(proxies), tunnel)

    def _used_without_tcp(self, target: Workload, ingress: Stage) -> Condition:
        """Returns the UDP and SCTP ports that a container, a Service or an ingress rule names."""
        numbers = set(declared_ports(target.obj))
        for number, entry in self._addons.view.service_ports(target.pod):
            numbers.add((protocol_of(entry), number))

        ports = [Ports(protocol, number, number) for protocol, number in sorted(numbers)]
        for steps in ingress.variants:
            for step in steps:
                if step.action == "allow":
                    ports += _required_ports(step.when)
        return any_of(entry for entry in ports if entry.protocol != TCP)

    def _egress_towards(self, source: Namespace, target: Workload, *, relabelled: bool) -> Stage:
        """Returns the decision at the pods of a namespace about their connections to a workload."""
        egress = self._egress(source, target.pod.namespace, relabelled)
        if egress.is_constant:
            return egress
        return egress.assigned(self._facts.of_workload("target", target))

    def _search(
        self,
        search: _Search,
        for_anybody: Path,
        source: TenantPods,
        namespace: Namespace,
        in_namespace: Resolver,
        visitors: Condition,
    ) -> None:
        """Adds what the pods of a namespace reach along a path, and why they may reach more. In ``for_anybody``, the
        source's namespace is not filled in yet."""
        path = for_anybody.assigned(in_namespace)
        if self._condition(path) is False:
            return

        visitors = assign(visitors, in_namespace)
        doubts: dict[PortRange, list[str]] = {}
        reached: dict[PortRange, set[bool]] = defaultdict(set)  # with or without an ipBlock

        # A rule for everybody cuts the ports too, even if an earlier rule admits this namespace to all of them.
        segments = port_segments([*_atoms(path, visitors), *for_anybody.atoms()])
        for names, resolve in self._sources(path, source, namespace, visitors):
            own_path = path.assigned(resolve)
            own_condition = self._condition(own_path)
            is_visitor = assign(visitors, resolve)
            for port in segments:
                # A new pod is reported only where it reaches more than the running pods.
                if not names and False in reached[port]:
                    continue

                at_port = resolvers.of_port(port.protocol, port.start)
                condition = assign(own_condition, at_port)
                undeclared = self._answer(all_of([condition, negate(assign(is_visitor, at_port))]))
                doubts.setdefault(port, []).extend(undeclared.doubts)

                # If the port is open, but only to visitors, then the connection is declared.
                declared = undeclared.values is None
                values = self._answer(condition).values if declared else undeclared.values
                if values is None:
                    continue

                ip_block = values.get(_BY_IP_BLOCK) is not None
                if not names and ip_block in reached[port]:
                    continue
                if not declared:
                    reached[port].add(ip_block)

                steps = own_path.allowing(values, port)
                # The first step is the source's egress; the others are at the target.
                further = for_anybody.ingress.all_allowing(values, in_namespace, resolve, at_port)
                admission, rules = self._admission(for_anybody, port, steps[1:], further)
                reason = _Reason(tuple(step.why for step in steps), admission, declared, ip_block)
                search.add(reason, names or (_describe_new_pod(namespace, values),), port, rules)

        # A doubt does not matter for a port that is certain to be open.
        for port, reasons in doubts.items():
            if not reached[port]:
                search.doubts += reasons

    def _sources(
        self, path: Path, source: TenantPods, namespace: Namespace, visitors: Condition
    ) -> Iterator[tuple[tuple[str, ...], Resolver]]:
        """Yields the names and the facts of the running pods that the path treats alike, and then those of a new pod,
        which has no names."""
        comparisons = [atom for atom in _atoms(path, visitors) if isinstance(atom, Comparison)]
        alike: dict[tuple[Condition | None, ...], list[Workload]] = {}
        for workload in source.workloads:
            if workload.count and workload.pod.namespace.name == namespace.name:
                resolve = self._facts.of_workload("source", workload)
                results = tuple(resolve(comparison) for comparison in comparisons)
                alike.setdefault(results, []).append(workload)

        for workloads in alike.values():
            yield tuple(map(str, workloads)), self._facts.of_workload("source", workloads[0])

        yield (), self._facts.of_new_pod(source.labels)

    def _admission(
        self,
        path: Path,
        port: PortRange,
        allowing: Sequence[OrderedRule],
        further: Iterable[OrderedRule],
    ) -> tuple[Admission, list[AllowRule]]:
        """Returns why the target's end allows a connection, and the rules that a remedy must change. ``allowing`` are
        the steps at the target that allow the source, and ``further`` those that would allow it without them."""
        if all(step.default for step in allowing):
            return "not isolated", []

        open_to_everybody = []
        for stage in (path.ingress, *path.proxies):
            for step in stage.variants[0]:
                if step.rule and step.action == "allow" and self._admits_stranger(step.when, port):
                    open_to_everybody.append(step.rule)

        at_target = path._replace(egress=_open_stage("Egress"))
        if self._admits_stranger(self._condition(at_target), port):
            return "everybody", open_to_everybody
        return "named", [
            step.rule
            for step in (*allowing, *further)
            if step.rule and step.rule not in open_to_everybody
        ]

    def _new_admits_stranger(self, condition: Condition, port: PortRange) -> bool:
        """Whether a new pod can satisfy the condition from a namespace that no policy names."""
        condition = assign(condition, resolvers.of_namespace("source", STRANGER))
        condition = assign(condition, self._facts.of_new_pod({}))
        condition = assign(condition, resolvers.of_port(port.protocol, port.start))
        return self._answer(condition).values is not None


def _open_stage(direction: Direction) -> Stage:
    steps = (not_isolated(direction),)
    return Stage((steps,))


def _required_ports(condition: Condition) -> list[Ports]:
    return [atom for atom in atoms(condition) if isinstance(atom, Ports) and not atom.negated]


def _answer(condition: Condition) -> ConditionResult:
    """Searches for a pod that satisfies the condition whatever its unknown parts are, and else for one that may."""
    try:
        values = _find(assuming(condition, unknown=False))
        if values is not None:
            return ConditionResult(values)
        if not any(isinstance(atom, Unknown) for atom in atoms(condition)):
            return ConditionResult()

        values = witness.find(assuming(condition, unknown=True))
        if values is None:
            return ConditionResult()
    except witness.SearchLimitError:
        return ConditionResult(doubts=(witness.TOO_MANY,))

    rest = witness.substitute(condition, values, others_absent=True)
    return ConditionResult(
        doubts=tuple(atom.reason for atom in atoms(rest) if isinstance(atom, Unknown))
    )


def _find(condition: Condition) -> Witness | None:
    """Returns values that satisfy a condition, without an ipBlock if that is possible."""
    without_ip_blocks = witness.substitute(condition, {_BY_IP_BLOCK: None})
    values = witness.find(without_ip_blocks)
    if values is not None or without_ip_blocks == condition:
        return values
    return witness.find(condition)


def _atoms(path: Path, visitors: Condition) -> list[Atom]:
    return list(dict.fromkeys([*atoms(visitors), *path.atoms()]))


def _describe_new_pod(namespace: Namespace, values: Witness) -> str:
    """Says what the tenant must give a new pod, such as ``any new pod of shop with the label role=client``."""
    traits = []
    titles = {"label": "the label", "account label": "a service account with the label"}
    for attribute, title in titles.items():
        labels = []
        for variable, value in values.items():
            if variable.attribute == attribute and value is not None:
                labels.append(f"{variable.key}={value}")
        if labels:
            traits.append(f"with {title} {', '.join(sorted(labels))}")

    for variable, value in values.items():
        if variable.attribute == "account" and value != "default":
            traits.append(f"with the service account {value}")
        elif variable.attribute == "mesh":
            preposition = "without" if value is None else "with"
            traits.append(f"{preposition} the proxy of {variable.key}")

    return f"any new pod of {namespace.name} {' and '.join(traits)}".rstrip()
