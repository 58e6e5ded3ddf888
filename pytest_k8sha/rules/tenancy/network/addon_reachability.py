"""Computes which workloads a tenant can reach under the policies of Kubernetes, network plugins and meshes together.

A tenant chooses the labels and the service account of a new pod, and whether it joins a mesh. These stay variables, and
a workload is closed only if no choice opens it, whatever the parts that are not evaluated do.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.tenancy.network import pod_facts, witness
from pytest_k8sha.rules.tenancy.network.cluster_view import declared_ports
from pytest_k8sha.rules.tenancy.network.conditions import (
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
)
from pytest_k8sha.rules.tenancy.network.connection_paths import Path, Stage, Tunnel
from pytest_k8sha.rules.tenancy.network.endpoints import TCP, Namespace
from pytest_k8sha.rules.tenancy.network.kubernetes_steps import KubernetesPolicies, not_isolated
from pytest_k8sha.rules.tenancy.network.policy import DIRECTIONS, NAME_LABEL, Direction
from pytest_k8sha.rules.tenancy.network.port_ranges import PortRange, ranges
from pytest_k8sha.rules.tenancy.network.reachability import Admission, Opening, TenantPods, Workload
from pytest_k8sha.rules.tenancy.network.rules import IP_BLOCK
from pytest_k8sha.rules.tenancy.network.steps import AllowRule, Step, Steps

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.addon_policies import AddonPolicies
    from pytest_k8sha.rules.tenancy.network.witness import Witness

STRANGER = Namespace("any-other-namespace", {NAME_LABEL: "any-other-namespace"})
TOO_MANY = "the policies distinguish too many combinations of labels"


class Answer(NamedTuple):
    """``values`` are those with which a condition is certain to hold. Without them, ``doubts`` say why it still may."""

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


@dataclass
class Result:
    openings: list[Opening] = field(default_factory=list)
    doubts: dict[Workload, list[str]] = field(default_factory=dict)
    """Why further connections to a workload may be open."""

    @property
    def possibly_reached(self) -> set[Workload]:
        return {
            *self.doubts,
            *(opening.target for opening in self.openings if not opening.declared),
        }


class AddonReachability:
    """``directions`` are evaluated, and the other is left open."""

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
        self._stage, self._egress = cache(self._new_stage), cache(self._new_egress)
        self._answer = cache(_answer)
        self._condition = cache(lambda path: path.condition)

    def only(self, direction: Direction) -> AddonReachability:
        return AddonReachability(self._addons, self._kubernetes, [direction])

    def allows(self, source: Workload, target: Workload, protocol: str, port: int) -> bool | None:
        """Returns whether a running pod can connect to a port; None if that depends on something not evaluated."""
        namespace = source.pod.namespace
        path = self._complete(self._inbound(target), namespace, target, relabelled=False)
        resolvers = (
            pod_facts.of_namespace("source", namespace),
            self._facts.of_workload("source", source),
        )
        answer = _answer(
            assign(path.assigned(*resolvers).condition, pod_facts.of_port(protocol, port))
        )
        return None if answer.doubts else answer.values is not None

    def between(self, source: TenantPods, target: TenantPods) -> Result:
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
                        by_path[path] = self._accesses(
                            path, path.assigned(in_namespace), source, namespace, visitors
                        )

                    accesses, doubts = by_path[path]
                    result.openings += [
                        Opening(source.name, target=workload, **each._asdict()) for each in accesses
                    ]
                    if doubts:
                        result.doubts.setdefault(workload, []).extend(doubts)
        return result

    def _new_stage(self, namespace: str, direction: Direction) -> Stage:
        if direction not in self._directions:
            return Stage(((not_isolated(direction),),))

        kubernetes = self._kubernetes
        variants: dict[str, Steps] = {}
        for plugin in self._addons.plugins:
            variants.update(plugin.steps(namespace, direction, kubernetes))

        if not variants:
            ip_blocks = Unknown(IP_BLOCK) if self._addons.ip_block_in_doubt else True
            variants[""] = kubernetes.steps(
                direction, kubernetes.network_policies(namespace, direction, ip_blocks)
            )

        return Stage(tuple(variants.values()), tuple(variants))

    def _new_egress(self, source: Namespace, target: Namespace, relabelled: bool) -> Stage:  # noqa: FBT001
        return self._stage(source.name, "Egress").assigned(
            pod_facts.of_namespace("target", target),
            pod_facts.of_namespace("source", source, relabelled=relabelled),
        )

    def _inbound(self, target: Workload) -> Path:
        """Returns the decisions at a workload, for any source."""
        namespace = target.pod.namespace
        resolvers = (
            pod_facts.of_namespace("target", namespace),
            self._facts.of_workload("target", target),
        )
        ingress = self._stage(namespace.name, "Ingress").assigned(*resolvers)
        proxies = []
        tunnel = None
        for mesh in self._addons.meshes if "Ingress" in self._directions else ():
            proxy = mesh.inbound(target)
            if proxy:
                steps = proxy.steps
                if proxy.exists:
                    why = f"{mesh.name} filters only TCP"
                    not_tcp = Step(
                        self._used_without_tcp(target, ingress), "allow", why, default=True
                    )
                    steps = not_tcp, Step(Ports(TCP, negated=True), "deny"), *steps

                proxies.append(Stage((steps,)).assigned(*resolvers))
                tunnel = (
                    Tunnel(mesh.member, proxy.tunnel, proxy.always_tunnels)
                    if proxy.tunnel
                    else tunnel
                )

        return Path(Stage(((not_isolated("Egress"),),)), ingress, tuple(proxies), tunnel)

    def _used_without_tcp(self, target: Workload, ingress: Stage) -> Condition:
        """Returns the UDP and SCTP ports that a container, a Service or an ingress rule names."""
        services = self._addons.view.service_ports(target.pod)
        numbers = {
            *declared_ports(target.obj),
            *((entry.get("protocol", TCP), n) for n, entry in services),
        }
        ports = [Ports(protocol, number, number) for protocol, number in sorted(numbers)]
        rules = (
            step.when for steps in ingress.variants for step in steps if step.action == "allow"
        )
        ports += [
            atom
            for rule in rules
            for atom in atoms(rule)
            if isinstance(atom, Ports) and not atom.negated
        ]
        return any_of(entry for entry in ports if entry.protocol != TCP)

    def _complete(
        self, inbound: Path, source: Namespace, target: Workload, *, relabelled: bool
    ) -> Path:
        egress = self._egress(source, target.pod.namespace, relabelled)
        return inbound._replace(egress=egress.assigned(self._facts.of_workload("target", target)))

    def _accesses(
        self,
        for_anybody: Path,
        path: Path,
        source: TenantPods,
        namespace: Namespace,
        visitors: Condition,
    ) -> tuple[list[Access], list[str]]:
        if path.condition is False:
            return [], []

        groups: dict[
            tuple[tuple[str, ...], Admission, bool], dict[tuple[str, ...], list[PortRange]]
        ] = {}
        rules: dict[object, dict[AllowRule, None]] = {}
        doubts: dict[PortRange, list[str]] = {}
        reached: set[PortRange] = set()
        segments = ranges(
            PortRange(a.protocol, a.start, a.end)
            for a in _atoms(path, visitors)
            if isinstance(a, Ports)
        )
        for (own_path, is_visitor), names in self._sources(path, source, namespace, visitors):
            for port in segments if names else [port for port in segments if port not in reached]:
                at_port = pod_facts.of_port(port.protocol, port.start)
                condition = assign(self._condition(own_path), at_port)
                answer = self._answer(all_of([condition, negate(assign(is_visitor, at_port))]))
                doubts.setdefault(port, []).extend(answer.doubts)
                declared = answer.values is None
                values = self._answer(condition).values if declared else answer.values
                if values is None:
                    continue
                if not declared:
                    reached.add(port)

                steps = own_path.allowing(values, port)
                admission, admitting = self._admission(for_anybody, port, steps[1:])
                pods = tuple(names or [_new_pod(namespace, values)])
                key = tuple(step.why for step in steps), admission, declared
                rules.setdefault(key, {}).update(dict.fromkeys(admitting))
                groups.setdefault(key, {}).setdefault(pods, []).append(port)

        accesses = [
            Access(pods, tuple(ports), *key, tuple(rules[key]))
            for key, by_pods in groups.items()
            for pods, ports in by_pods.items()
        ]
        return accesses, [
            *dict.fromkeys(
                doubt for port in doubts if port not in reached for doubt in doubts[port]
            )
        ]

    def _sources(
        self, path: Path, source: TenantPods, namespace: Namespace, visitors: Condition
    ) -> Iterator[tuple[tuple[Path, Condition], list[str]]]:
        """Yields the running pods that the path treats alike, and then a new pod, which has no names."""
        comparisons = [atom for atom in _atoms(path, visitors) if isinstance(atom, Comparison)]
        alike: dict[tuple[Condition | None, ...], list[Workload]] = {}
        for workload in source.workloads:
            if workload.count and workload.pod.namespace.name == namespace.name:
                key = (
                    tuple(map(self._facts.of_workload("source", workload), comparisons))
                    if comparisons
                    else ()
                )
                alike.setdefault(key, []).append(workload)

        for workloads in alike.values():
            resolve = self._facts.of_workload("source", workloads[0])
            yield (path.assigned(resolve), assign(visitors, resolve)), [*map(str, workloads)]

        resolve = self._facts.of_new_pod(source.labels)
        yield (path.assigned(resolve), assign(visitors, resolve)), []

    def _admission(
        self, path: Path, port: PortRange, allowing: Sequence[Step]
    ) -> tuple[Admission, list[AllowRule]]:
        """``allowing`` are the steps at the target that allow the source."""
        if all(step.default for step in allowing):
            return "not isolated", []

        stranger = pod_facts.of_namespace("source", STRANGER), self._facts.of_new_pod({})

        def admits_stranger(condition: Condition) -> bool:
            for resolve in (*stranger, pod_facts.of_port(port.protocol, port.start)):
                condition = assign(condition, resolve)
            return self._answer(condition).values is not None

        steps = (step for stage in (path.ingress, *path.proxies) for step in stage.variants[0])
        wide = [
            step.rule
            for step in steps
            if step.rule and step.action == "allow" and admits_stranger(step.when)
        ]
        if admits_stranger(
            self._condition(path._replace(egress=Stage(((not_isolated("Egress"),),))))
        ):
            return "everybody", wide

        return "named", [step.rule for step in allowing if step.rule and step.rule not in wide]


def _answer(condition: Condition) -> Answer:
    try:
        values = witness.find(assuming(condition, unknown=False))
        if values is not None:
            return Answer(values)
        if not any(isinstance(atom, Unknown) for atom in atoms(condition)):
            return Answer()

        values = witness.find(assuming(condition, unknown=True))
        if values is None:
            return Answer()
    except witness.SearchLimitError:
        return Answer(doubts=(TOO_MANY,))

    rest = witness.substitute(condition, values, others_absent=True)
    return Answer(doubts=tuple(atom.reason for atom in atoms(rest) if isinstance(atom, Unknown)))


def _visitors(target: TenantPods) -> Condition:
    """Returns when a connection is that of a declared visitor."""
    alternatives = []
    for visitor in target.visitors:
        pod = [
            Comparison(Variable("source", "label", k), "in", (v,))
            for k, v in visitor.labels.items()
        ]
        space = [
            Comparison(Variable("source", "namespace label", k), "in", (v,))
            for k, v in visitor.namespace.items()
        ]
        alternatives.append(all_of([Ports(TCP, visitor.port, visitor.port), *pod, *space]))
    return any_of(alternatives)


def _atoms(path: Path, visitors: Condition) -> list[Condition]:
    steps = [
        step
        for stage in (path.egress, path.ingress, *path.proxies)
        for each in stage.variants
        for step in each
    ]
    conditions = [visitors, path.tunnel.member if path.tunnel else False]
    return [
        *dict.fromkeys(
            atom for each in (*conditions, *(step.when for step in steps)) for atom in atoms(each)
        )
    ]


def _new_pod(namespace: Namespace, values: Witness) -> str:
    traits = []
    for attribute, title in (
        ("label", "the label"),
        ("account label", "a service account with the label"),
    ):
        labels = [
            f"{v.key}={value}"
            for v, value in values.items()
            if v.attribute == attribute and value is not None
        ]
        traits += [f"with {title} {', '.join(sorted(labels))}"] if labels else []

    for variable, value in values.items():
        if variable.attribute == "account" and value != "default":
            traits.append(f"with the service account {value}")
        elif variable.attribute == "mesh":
            traits.append(f"{'without' if value is None else 'with'} the proxy of {variable.key}")

    return f"any new pod of {namespace.name} {' and '.join(traits)}".rstrip()
