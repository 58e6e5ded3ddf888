"""The decisions on the way from the pods of a namespace to a workload: egress, ingress, and the proxies of meshes."""

from __future__ import annotations

from collections.abc import Iterator
from functools import reduce
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.models.network import witness
from pytest_k8sha.models.network.conditions import (
    Atom,
    Condition,
    Ports,
    Unknown,
    all_of,
    any_of,
    assign,
    atoms,
    negate,
)
from pytest_k8sha.models.network.endpoints import TCP
from pytest_k8sha.models.network.resolvers import of_port
from pytest_k8sha.models.network.steps import OrderedRule, Steps, allowed, assign_steps

if TYPE_CHECKING:
    from pytest_k8sha.models.network.port_ranges import PortRange
    from pytest_k8sha.models.network.resolvers import Resolver
    from pytest_k8sha.models.network.witness import Witness


class Stage(NamedTuple):
    """One decision. It has several variants if it is unknown which of their ``enforcers`` makes it."""

    variants: tuple[Steps, ...]
    enforcers: tuple[str, ...] = ()

    def assigned(self, *resolvers: Resolver) -> Stage:
        """Returns the stage with the facts of the resolvers filled in."""
        variants = tuple(assign_steps(steps, *resolvers) for steps in self.variants)
        return self._replace(variants=variants)

    @property
    def condition(self) -> Condition:
        """When the stage allows a connection. Where its variants disagree, that is unknown."""
        conditions = list(dict.fromkeys(allowed(steps) for steps in self.variants))
        if len(conditions) == 1:
            return conditions[0]

        doubt = Unknown(f"which of these enforces the policies: {', '.join(self.enforcers)}")
        all_allow = all_of(conditions)
        some_allow = all_of([doubt, any_of(conditions)])
        return any_of([all_allow, some_allow])

    @property
    def is_constant(self) -> bool:
        """Whether the stage decides the same for every connection."""
        return all(isinstance(step.when, bool) for steps in self.variants for step in steps)

    def all_allowing(self, values: Witness, *resolvers: Resolver) -> Iterator[OrderedRule]:
        """Yields each step that matches a connection, up to the first that denies it."""
        for step in self.variants[0]:
            if not _holds(reduce(assign, resolvers, step.when), values):
                continue
            if step.action != "allow":
                return
            yield step

    def allowing(self, values: Witness, *resolvers: Resolver) -> OrderedRule:
        """Returns the step that allows a connection. The connection must be certain to pass."""
        steps = assign_steps(self.variants[0], *resolvers)
        return next(step for step in steps if step.action == "allow" and _holds(step.when, values))


def _holds(condition: Condition, values: Witness) -> bool:
    return witness.substitute(condition, values, others_absent=True) is True


class Tunnel(NamedTuple):
    """A port through which each ``member`` of a mesh can reach all others; see `InboundProxy.tunnel`."""

    member: Condition
    port: int
    always: bool


class Path(NamedTuple):
    """All stages that a connection must pass."""

    egress: Stage
    ingress: Stage
    proxies: tuple[Stage, ...] = ()
    tunnel: Tunnel | None = None

    def assigned(self, *resolvers: Resolver) -> Path:
        """Returns the path with the facts of the resolvers filled in."""
        proxies = tuple(stage.assigned(*resolvers) for stage in self.proxies)
        tunnel = self.tunnel
        if tunnel:
            for resolve in resolvers:
                tunnel = tunnel._replace(member=assign(tunnel.member, resolve))

        egress = self.egress.assigned(*resolvers)
        ingress = self.ingress.assigned(*resolvers)
        return Path(egress, ingress, proxies, tunnel)

    def atoms(self) -> Iterator[Atom]:
        """Yields the atoms of all conditions on the path."""
        if self.tunnel:
            yield from atoms(self.tunnel.member)
        for stage in (self.egress, self.ingress, *self.proxies):
            for steps in stage.variants:
                for step in steps:
                    yield from atoms(step.when)

    @property
    def condition(self) -> Condition:
        """When a connection passes all stages."""
        return all_of([any_of(self._deliveries()), *(stage.condition for stage in self.proxies)])

    def _deliveries(self) -> tuple[Condition, Condition]:
        """Returns when the network delivers a connection to its own port, and when through the tunnel."""
        network = all_of([self.ingress.condition, self.egress.condition])
        if self.tunnel is None:
            return network, False

        uses_tunnel = all_of([self.tunnel.member, Ports(TCP)])
        tunnelled = all_of([uses_tunnel, assign(network, of_port(TCP, self.tunnel.port))])
        if self.tunnel.always:
            return all_of([network, negate(uses_tunnel)]), tunnelled
        return network, tunnelled

    def allowing(self, values: Witness, port: PortRange) -> list[OrderedRule]:
        """Returns the step of each stage that allows a connection, which must be certain to pass."""
        at_port = on_network = of_port(port.protocol, port.start)
        if self.tunnel:
            direct, _ = self._deliveries()
            if not _holds(assign(direct, at_port), values):
                on_network = of_port(TCP, self.tunnel.port)

        network = [stage.allowing(values, on_network) for stage in (self.egress, self.ingress)]
        return [*network, *(stage.allowing(values, at_port) for stage in self.proxies)]
