"""The decisions on the way from the pods of a namespace to a workload: egress, ingress, and the proxies of meshes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.rules.tenancy.network import pod_facts, witness
from pytest_k8sha.rules.tenancy.network.conditions import (
    Condition,
    Ports,
    Unknown,
    all_of,
    any_of,
    assign,
    negate,
)
from pytest_k8sha.rules.tenancy.network.endpoints import TCP
from pytest_k8sha.rules.tenancy.network.steps import Step, Steps, allowed

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.pod_facts import Resolver
    from pytest_k8sha.rules.tenancy.network.port_ranges import PortRange
    from pytest_k8sha.rules.tenancy.network.witness import Witness


class Stage(NamedTuple):
    """One decision. It has several variants if it is unknown which of their ``enforcers`` makes it."""

    variants: tuple[Steps, ...]
    enforcers: tuple[str, ...] = ()

    def assigned(self, *resolvers: Resolver) -> Stage:
        return self._replace(
            variants=tuple(tuple(_assigned(steps, resolvers)) for steps in self.variants)
        )

    @property
    def condition(self) -> Condition:
        conditions = [*dict.fromkeys(map(allowed, self.variants))]
        if len(conditions) == 1:
            return conditions[0]
        doubt = Unknown(f"which of these enforces the policies: {', '.join(self.enforcers)}")
        return any_of([all_of(conditions), all_of([doubt, any_of(conditions)])])

    def allowing(self, values: Witness, *resolvers: Resolver) -> Step:
        """Returns the step that allows a connection. The connection must be certain to pass."""
        return next(
            step
            for step in _assigned(self.variants[0], resolvers)
            if step.action == "allow"
            and witness.substitute(step.when, values, others_absent=True) is True
        )


def _assigned(steps: Steps, resolvers: tuple[Resolver, ...]) -> Iterator[Step]:
    for step in steps:
        when = step.when
        for resolve in resolvers:
            when = assign(when, resolve)
        if when is not False:
            yield step if when is step.when else step._replace(when=when)
        if when is True:
            return


class Tunnel(NamedTuple):
    member: Condition
    port: int
    always: bool


class Path(NamedTuple):
    egress: Stage
    ingress: Stage
    proxies: tuple[Stage, ...] = ()
    tunnel: Tunnel | None = None

    def assigned(self, *resolvers: Resolver) -> Path:
        proxies = tuple(stage.assigned(*resolvers) for stage in self.proxies)
        tunnel = self.tunnel
        for resolve in resolvers:
            tunnel = tunnel and tunnel._replace(member=assign(tunnel.member, resolve))
        return Path(
            self.egress.assigned(*resolvers), self.ingress.assigned(*resolvers), proxies, tunnel
        )

    @property
    def condition(self) -> Condition:
        return all_of([any_of(self._deliveries()), *(stage.condition for stage in self.proxies)])

    def _deliveries(self) -> tuple[Condition, Condition]:
        """Returns when the network delivers a connection to its own port, and when through the tunnel."""
        network = all_of([self.ingress.condition, self.egress.condition])
        if self.tunnel is None:
            return network, False

        uses_tunnel = all_of([self.tunnel.member, Ports(TCP)])
        tunnelled = all_of([uses_tunnel, assign(network, pod_facts.of_port(TCP, self.tunnel.port))])
        return all_of([network, negate(uses_tunnel)]) if self.tunnel.always else network, tunnelled

    def allowing(self, values: Witness, port: PortRange) -> list[Step]:
        """Returns the step of each stage that allows a connection, which must be certain to pass."""
        at_port = on_network = pod_facts.of_port(port.protocol, port.start)
        if self.tunnel:
            direct = assign(self._deliveries()[0], at_port)
            if witness.substitute(direct, values, others_absent=True) is not True:
                on_network = pod_facts.of_port(TCP, self.tunnel.port)

        network = [stage.allowing(values, on_network) for stage in (self.egress, self.ingress)]
        return [*network, *(stage.allowing(values, at_port) for stage in self.proxies)]
