"""Computes which workloads a tenant can reach under the policies of Kubernetes, network plugins and meshes together.

A tenant chooses the labels and the service account of a new pod, and whether it joins a mesh. These stay variables, and
a workload is closed only if no choice opens it, whatever the parts that are not evaluated do.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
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
from pytest_k8sha.models.network.policy import DIRECTIONS, Direction
from pytest_k8sha.models.network.reachability import (
    Admission,
    AllowedPorts,
    Opening,
    Reason,
    Result,
    TenantPods,
    Workload,
)
from pytest_k8sha.models.network.rules import IP_BLOCK
from pytest_k8sha.models.network.steps import AllowRule, OrderedRule, Steps

if TYPE_CHECKING:
    from pytest_k8sha.models.network.addon_policies import AddonPolicies
    from pytest_k8sha.models.network.port_ranges import PortRange
    from pytest_k8sha.models.network.resolvers import Resolver
    from pytest_k8sha.models.network.witness import Witness

TOO_MANY = "the policies distinguish too many combinations of labels"


class ConditionResult(NamedTuple):
    """Whether some pod satisfies a condition.

    ``values`` are those with which a condition is certain to hold. Without them, ``doubts`` say why it still may.
    """

    values: Witness | None = None
    doubts: tuple[str, ...] = ()


class Access(NamedTuple):
    """An `Opening` without its ends, which workloads with the same policies share."""

    pods: tuple[str, ...]
    ports: tuple[PortRange, ...]
    why: tuple[str, ...]
    admission: Admission
    declared: bool
    rules: tuple[AllowRule, ...] = ()


class AddonReachability:
    """Evaluates reachability where add-ons enforce policies. A direction that is not in ``directions`` is left open."""

    def __init__(
        self,
        addons: AddonPolicies,
        kubernetes: KubernetesPolicies,
        directions: Sequence[Direction] = DIRECTIONS,
    ) -> None:
        self._addons = addons
        self._kubernetes = kubernetes
        self._directions = directions
        self._facts = addons.facts
        self._results: dict[tuple[str, str], Result] = {}
        self._targets: dict[str, dict[Path, list[Workload]]] = {}

        # Most namespaces and workloads have the same policies, and so the same conditions.
        self._stage = cache(self._new_stage)
        self._egress = cache(self._new_egress)
        self._answer = cache(_answer)
        self._condition = cache(lambda path: path.condition)

    def only(self, direction: Direction) -> AddonReachability:
        """Returns an evaluation in which only the policies of one direction apply."""
        return AddonReachability(self._addons, self._kubernetes, [direction])

    def allows(self, source: Workload, target: Workload, protocol: str, port: int) -> bool | None:
        """Returns whether a running pod can connect to a port; None if that depends on something not evaluated."""
        namespace = source.pod.namespace
        path = self._complete(self._inbound(target), namespace, target, relabelled=False)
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
        if target.name not in self._targets:
            self._targets[target.name] = grouped(
                (self._inbound(workload), workload) for workload in target.workloads
            )

        result = Result()
        for namespace in source.namespaces:
            in_namespace = pod_facts.of_namespace("source", namespace, relabelled=relabelled)
            visitors = assign(_visitors(target), in_namespace)
            by_path: dict[Path, tuple[list[Access], list[str]]] = {}
            for inbound, workloads in self._targets[target.name].items():
                if assign(self._condition(inbound), in_namespace) is False:
                    continue  # the usual case between isolated tenants

                for workload in workloads:
                    path = self._complete(inbound, namespace, workload, relabelled=relabelled)
                    if path not in by_path:
                        own_path = path.assigned(in_namespace)
                        by_path[path] = self._search(path, own_path, source, namespace, visitors)

                    accesses, doubts = by_path[path]
                    result.openings += [
                        Opening(source.name, target=workload, **each._asdict()) for each in accesses
                    ]
                    if doubts:
                        result.doubts.setdefault(workload, []).extend(doubts)
        return result

    def _new_stage(self, namespace: str, direction: Direction) -> Stage:
        """Returns the decision of the network for the pods of a namespace."""
        if direction not in self._directions:
            return _open_stage(direction)

        kubernetes = self._kubernetes
        variants: dict[str, Steps] = {}
        for plugin in self._addons.plugins:
            variants.update(plugin.steps(namespace, direction, kubernetes))

        if not variants:
            # No plugin has policies of its own, so those of Kubernetes apply as specified.
            ip_blocks = Unknown(IP_BLOCK) if self._addons.ip_block_in_doubt else True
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

    def _complete(
        self, inbound: Path, source: Namespace, target: Workload, *, relabelled: bool
    ) -> Path:
        """Adds the egress of the source's namespace to the decisions at a workload."""
        egress = self._egress(source, target.pod.namespace, relabelled)
        return inbound._replace(egress=egress.assigned(self._facts.of_workload("target", target)))

    def _search(
        self,
        for_anybody: Path,
        path: Path,
        source: TenantPods,
        namespace: Namespace,
        visitors: Condition,
    ) -> tuple[list[Access], list[str]]:
        """Returns what the pods of a namespace reach along a path, and why they may reach more. ``for_anybody`` is the
        same path before the source's namespace was filled in."""
        if path.condition is False:
            return [], []

        found: dict[Reason, AllowedPorts] = defaultdict(AllowedPorts)
        doubts: dict[PortRange, list[str]] = {}
        reached: set[PortRange] = set()
        segments = port_segments(_atoms(path, visitors))
        for names, resolve in self._sources(path, source, namespace, visitors):
            own_path = path.assigned(resolve)
            is_visitor = assign(visitors, resolve)
            for port in segments:
                if not names and port in reached:
                    continue  # a new pod is reported only where no running pod gets through

                at_port = resolvers.of_port(port.protocol, port.start)
                condition = assign(self._condition(own_path), at_port)
                undeclared = self._answer(all_of([condition, negate(assign(is_visitor, at_port))]))
                doubts.setdefault(port, []).extend(undeclared.doubts)

                # If the port is open, but only to visitors, then the connection is declared.
                declared = undeclared.values is None
                values = self._answer(condition).values if declared else undeclared.values
                if values is None:
                    continue
                if not declared:
                    reached.add(port)

                steps = own_path.allowing(values, port)
                # The first step is the source's egress; the others are at the target.
                admission, rules = self._admission(for_anybody, port, steps[1:])
                reason = Reason(tuple(step.why for step in steps), admission, declared)
                pods = names or (_describe_new_pod(namespace, values),)
                found[reason].add(pods, port, rules)

        # A doubt does not matter for a port that is certain to be open.
        remaining: list[str] = []
        for port, reasons in doubts.items():
            if port not in reached:
                remaining += reasons
        return list(_accesses(found)), list(dict.fromkeys(remaining))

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
        self, path: Path, port: PortRange, allowing: Sequence[OrderedRule]
    ) -> tuple[Admission, list[AllowRule]]:
        """Returns why the target's end allows a connection, and the rules that a remedy must change. ``allowing`` are
        the steps at the target that allow the source."""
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
            step.rule for step in allowing if step.rule and step.rule not in open_to_everybody
        ]

    def _admits_stranger(self, condition: Condition, port: PortRange) -> bool:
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


def _accesses(found: Mapping[Reason, AllowedPorts]) -> Iterator[Access]:
    for (why, admission, declared, _), allowed in found.items():
        for pods, ports in allowed.by_pods.items():
            yield Access(pods, tuple(ports), why, admission, declared, allowed.rules)


def _answer(condition: Condition) -> ConditionResult:
    """Searches for a pod that satisfies the condition whatever its unknown parts are, and else for one that may."""
    try:
        values = witness.find(assuming(condition, unknown=False))
        if values is not None:
            return ConditionResult(values)
        if not any(isinstance(atom, Unknown) for atom in atoms(condition)):
            return ConditionResult()

        values = witness.find(assuming(condition, unknown=True))
        if values is None:
            return ConditionResult()
    except witness.SearchLimitError:
        return ConditionResult(doubts=(TOO_MANY,))

    rest = witness.substitute(condition, values, others_absent=True)
    return ConditionResult(
        doubts=tuple(atom.reason for atom in atoms(rest) if isinstance(atom, Unknown))
    )


def _visitors(target: TenantPods) -> Condition:
    """Returns when a connection is that of a declared visitor."""
    alternatives = []
    for visitor in target.visitors:
        parts: list[Condition] = [Ports(TCP, visitor.port, visitor.port)]
        for key, value in visitor.labels.items():
            parts.append(Comparison(Variable("source", "label", key), "in", (value,)))
        for key, value in visitor.namespace.items():
            parts.append(Comparison(Variable("source", "namespace label", key), "in", (value,)))
        alternatives.append(all_of(parts))
    return any_of(alternatives)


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
