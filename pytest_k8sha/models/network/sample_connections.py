"""Chooses single connections that the policies of Kubernetes allow, to compare with probes or to send.

Probes listen on a few ports, and have only the labels required of every tenant pod. Here a pod may get any further
labels, which `witness` finds, and either end may be outside the cluster. `reachability` judges running workloads.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.models.network import resolvers, witness
from pytest_k8sha.models.network.conditions import (
    Atom,
    Condition,
    End,
    Ports,
    Variable,
    all_of,
    assign,
    atoms,
    negate,
    port_segments,
)
from pytest_k8sha.models.network.endpoints import TCP, Labels, NamedPort, Place, Pod
from pytest_k8sha.models.network.evaluate import Evaluator, ends_by_family
from pytest_k8sha.models.network.port_ranges import LAST, PortRange
from pytest_k8sha.models.network.steps import Steps, allowed

if TYPE_CHECKING:
    from pytest_k8sha.models.network.witness import Witness

USUAL = (TCP, 8080)
"""The port to try if a rule names none."""


@dataclass(frozen=True)
class AllowedConnection:
    """A connection that the policies allow, and why."""

    source: Place
    target: Place
    protocol: str
    port: int
    why: tuple[str, ...] = ()
    open_ports: tuple[PortRange, ...] = field(default=(), compare=False)
    """All numbered ports that are open between the two ends, with any labels. ``port`` is only an example."""

    @property
    def name(self) -> str:
        """The port's name, if a policy refers to it only by name. Its number is then arbitrary."""
        if isinstance(self.target, Pod) and self.target.ports:
            return self.target.ports[0].name
        return ""

    def __str__(self) -> str:
        port = self.name or self.port
        return f"{_describe(self.source)} → {_describe(self.target)} {self.protocol} {port} ({'; '.join(self.why)})"


def allowed_connections(
    evaluator: Evaluator,
    source: Place,
    target: Place,
    *,
    expected: Condition = False,
    expected_if_named: Condition = False,
) -> list[AllowedConnection]:
    """Returns connections from ``source`` to ``target`` for each pair of rules that allows any, other than the
    ``expected`` ones. Existing labels of an end are kept. Raises `Inconclusive` if the search ends early.

    ``expected_if_named`` are further expected connections, to a port of which only the name is known.
    """
    egress = _filled_in(evaluator.steps("Egress", source, target), source, target)
    ingress = _filled_in(evaluator.steps("Ingress", target, source), source, target)
    unexpected = negate(_with_ends(expected, source, target))
    is_open = all_of([allowed(egress), allowed(ingress), unexpected])
    unexpected_if_named = negate(_with_ends(expected_if_named, source, target))
    if_named = unexpected_if_named if isinstance(target, Pod) else False  # only pods name ports
    open_ports = _open_ranges(is_open)

    connections = []
    for steps in product(egress, ingress):
        if any(step.action != "allow" for step in steps):
            continue

        rules = all_of(step.when for step in steps)
        for port, values in _open_ports(rules, is_open, if_named):
            client = _with_labels(source, "source", values)
            server = _with_labels(target, "target", values)
            if isinstance(server, Pod):
                server = replace(server, ports=(port,) if port.name else ())

            why = evaluator.evaluate(client, server, port.protocol, port.number).why
            connections.append(
                AllowedConnection(client, server, port.protocol, port.number, why, open_ports)
            )
    return list(dict.fromkeys(connections))


def allows(evaluator: Evaluator, source: Place, target: Place) -> Condition:
    """Returns when the policies allow a connection between two ends, whatever their labels are."""
    egress = evaluator.steps("Egress", source, target)
    ingress = evaluator.steps("Ingress", target, source)
    return all_of([allowed(egress), allowed(ingress)])


def _open_ranges(is_open: Condition) -> tuple[PortRange, ...]:
    """Returns the ranges of numbered ports at which some labels satisfy the condition."""
    by_number = _at_name(is_open, "", "")
    return tuple(
        ports
        for ports in port_segments([by_number])
        if _find(assign(by_number, resolvers.of_port(ports.protocol, ports.start))) is not None
    )


def _open_ports(
    rules: Condition, is_open: Condition, if_named: Condition
) -> Iterator[tuple[NamedPort, Witness]]:
    """Yields the open ports among the usual one and the first of each range that the rules name, with their labels.
    A named port must also satisfy ``if_named``."""
    condition = all_of([rules, is_open])
    numbered = [NamedPort("", USUAL[1], USUAL[0])]
    named = []
    for atom in atoms(rules):
        if isinstance(atom, Ports) and atom.name:
            named.append(atom)
        elif isinstance(atom, Ports):
            is_any_port = (atom.start, atom.end) == (1, LAST)
            numbered.append(NamedPort("", USUAL[1] if is_any_port else atom.start, atom.protocol))

    starts = [
        NamedPort("", start, protocol)
        for protocol, start, _ in port_segments([_at_name(condition, "", "")])
    ]
    found = [_first_open(condition, [port]) for port in dict.fromkeys(numbered)]

    # A pod's author chooses the number of a named port.
    numbers = dict.fromkeys(port.number for port in (*numbered, *starts))
    for atom in dict.fromkeys(named):
        ports = [NamedPort(atom.name, number, atom.protocol) for number in numbers]
        found.append(_first_open(all_of([condition, if_named]), ports))

    if not any(found):
        # Another rule may deny just these ports.
        found = [_first_open(condition, starts)]
    yield from filter(None, found)


def _first_open(
    condition: Condition, ports: Iterable[NamedPort]
) -> tuple[NamedPort, Witness] | None:
    for port in ports:
        with_name = _at_name(condition, port.name, port.protocol)
        values = _find(assign(with_name, resolvers.of_port(port.protocol, port.number)))
        if values is not None:
            return port, values
    return None


def _at_name(condition: Condition, name: str, protocol: str) -> Condition:
    """Fills in that the port of a connection has this name, or none."""

    def resolve(atom: Atom) -> bool | None:
        if isinstance(atom, Ports) and atom.name:
            return (atom.name, atom.protocol) == (name, protocol)
        return None

    return assign(condition, resolve)


def labels_that_reach_more(
    evaluator: Evaluator, pod: Pod, targets: Sequence[Pod], in_use: Iterable[Labels]
) -> Iterator[Labels]:
    """Yields labels with which a new pod reaches a port that it reaches neither with its own nor with those
    before. It tries the labels that the rules match, and then those ``in_use`` by running pods."""

    def reached_with(labels: Labels) -> set[tuple[Pod, PortRange]]:
        source = replace(pod, labels=labels)
        return {(each, ports) for each in targets for ports in evaluator.open_ports(source, each)}

    candidates: list[Labels] = []
    for target in targets:
        for client, server in ends_by_family(pod, target):
            candidates += _labels_for_each_port(evaluator, client, server)
    distinct = {frozenset(labels.items()): labels for labels in (*candidates, *in_use)}

    reached = reached_with(pod.labels)
    for labels in distinct.values():
        further = reached_with(labels) - reached
        if further:
            reached |= further
            yield labels


def _labels_for_each_port(evaluator: Evaluator, source: Pod, target: Pod) -> Iterator[Labels]:
    """Yields labels with which the source reaches each range of ports that it can open by adding labels."""
    condition = assign(allows(evaluator, source, target), resolvers.of_pod("target", target))
    condition = _with_ends(condition, source, target)

    for protocol, start, _ in evaluator.segments(source.namespace, target):
        values = _find(assign(condition, resolvers.of_port(protocol, start)))
        if values is not None:
            yield {**_labels_in(values, "source"), **source.labels}


def _filled_in(steps: Steps, source: Place, target: Place) -> Steps:
    """Returns the steps that can match. Unlike `assign_steps`, it keeps those after one that always does."""
    filled = (step._replace(when=_with_ends(step.when, source, target)) for step in steps)
    return tuple(step for step in filled if step.when is not False)


def _with_ends(condition: Condition, source: Place, target: Place) -> Condition:
    """Fills in the addresses and namespaces of both ends, and the labels that they already have."""
    ends: dict[End, Place] = {"source": source, "target": target}
    for end, place in ends.items():
        condition = assign(condition, resolvers.of_address(end, place.ip))
        if isinstance(place, Pod):
            condition = assign(condition, resolvers.of_namespace(end, place.namespace))
            labels = {Variable(end, "label", key): value for key, value in place.labels.items()}
            condition = witness.substitute(condition, labels)
    return condition


def _find(condition: Condition) -> Witness | None:
    try:
        return witness.find(condition)
    except witness.SearchLimitError:
        raise Inconclusive(witness.TOO_MANY) from None


def _labels_in(values: Witness, end: End) -> dict[str, str]:
    return {
        variable.key: value
        for variable, value in values.items()
        if variable.end == end and value is not None
    }


def _with_labels(place: Place, end: End, values: Witness) -> Place:
    if not isinstance(place, Pod):
        return place
    return replace(place, labels={**_labels_in(values, end), **place.labels})


def _describe(endpoint: Place) -> str:
    if isinstance(endpoint, Pod):
        return endpoint.namespace.name + (f" {dict(endpoint.labels)}" if endpoint.labels else "")
    return f"{endpoint.ip} outside"
