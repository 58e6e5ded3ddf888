"""Compares the observed result of each probed connection with the expected one.

Silence alone proves no block, since the server may be down: the same connection must also work
while the policies are *lifted*, which is its positive control.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.models.network.connectivity_matrix import (
    Cell,
    ConnectionOutcome,
    Expected,
    ProbeResult,
    Promise,
)
from pytest_k8sha.models.network.evaluate import host_of

if TYPE_CHECKING:
    from pytest_k8sha.models.network.endpoints import Pod


@dataclass
class Table:
    """The expected and observed result of each connection. ``lifted`` holds the positive controls: the results with the
    policies lifted."""

    promises: Mapping[Cell, Promise]
    seen: Mapping[Cell, ProbeResult]
    lifted: Mapping[Cell, ProbeResult] = field(default_factory=dict)
    rejects: bool = False
    """Whether the network is declared to reject what it denies. Otherwise a refusal proves nothing: most networks drop,
    and a server that has died refuses as well."""
    unliftable: Collection[Cell] = frozenset()
    """Connections that a NetworkPolicy cannot open, because an admin policy or a plugin's policy may deny them."""

    def __iter__(self) -> Iterator[Cell]:
        return iter(self.promises)

    def add(
        self, promises: Mapping[Cell, Promise], observations: Mapping[Cell, ProbeResult]
    ) -> None:
        """Adds connections that were probed separately."""
        self.promises = {**self.promises, **promises}
        self.seen = {**self.seen, **observations}

    def result_of(self, cell: Cell) -> ProbeResult:
        return self.seen.get(cell, ProbeResult(ConnectionOutcome.UNSEEN))

    def agrees(self, cell: Cell) -> bool | None:
        """Returns whether the network behaved as expected. None if there is no expectation, observation or proof: a
        connection that also fails with the policies lifted does not prove a block."""
        promise = self.promises[cell].expected
        observation = self.result_of(cell)
        if promise is Expected.UNDEFINED or not observation.outcome.known:
            return None
        if observation.outcome is ConnectionOutcome.REFUSED and not self.rejects:
            return None
        if promise is Expected.OPEN:
            return observation.outcome.through
        if observation.outcome.through:
            return False

        return True if self.works(cell) is not False else None

    def works(self, cell: Cell) -> bool | None:
        """Returns whether the connection works with the policies lifted; None if that was not probed."""
        control = self.lifted.get(cell)
        if control and not control.outcome.through and cell in self.unliftable:
            sources, servers = self._working_ends
            return cell.source in sources and (cell.host, cell.protocol, cell.port) in servers
        return control.outcome.through if control else None

    @cached_property
    def _working_ends(self) -> tuple[set[Pod], set[tuple[str, str, int]]]:
        """The control of an unliftable connection: its source reaches another server, and its server answers others."""
        working = [cell for cell, result in self.lifted.items() if result.outcome.through]
        sources = {cell.source for cell in working}
        servers = {(cell.host, cell.protocol, cell.port) for cell in working}
        return sources, servers

    @property
    def differences(self) -> list[Cell]:
        """The connections that behaved differently from what the policies specify."""
        return [cell for cell in self if self.agrees(cell) is False]

    @property
    def closed(self) -> list[Cell]:
        """The connections that should be open but failed, for any reason."""
        expected_open = [cell for cell in self if self.promises[cell].expected is Expected.OPEN]
        return [cell for cell in expected_open if not self.result_of(cell).outcome.through]

    @property
    def unproved(self) -> list[Cell]:
        """The connections that have an expectation but no proof."""
        return [
            cell
            for cell in self
            if self.agrees(cell) is None and self.promises[cell].expected is not Expected.UNDEFINED
        ]

    def count(self) -> Counter[str]:
        """Returns the number of connections that are as promised, different, and not proved."""
        labels = {True: "as promised", False: "different", None: "not proved"}
        return Counter(labels[self.agrees(cell)] for cell in self)

    def rows(self) -> list[dict[str, Any]]:
        """Returns one flat row of plain JSON values per cell, for the run record."""
        labels = {True: "yes", False: "no", None: "not proved"}
        result = []
        for cell in self:
            observation = self.result_of(cell)
            lifted = self.lifted.get(cell)
            row = {
                "source": str(cell.source),
                "source_node": cell.source.node,
                "target": cell.what or str(cell.target),
                "target_node": cell.target.node,
                "route": str(cell.route),
                "protocol": cell.protocol,
                "port": cell.port,
                "placement": cell.placement,
                "expected": str(self.promises[cell].expected),
                "observed": str(observation.outcome),
                "lifted": str(lifted.outcome) if lifted else "",
                "agrees": labels[self.agrees(cell)],
                "why": "; ".join(self.promises[cell].why),
            }
            result.append(row | {"detail": observation.detail, "source_ip": observation.source_ip})
        return result

    def nodes(self) -> dict[str, Counter[str]]:
        """Summarizes, for each node, the connections that it must block, so that a failing node can be named.

        The source's node enforces egress rules, and the target's node enforces ingress rules. A block counts for a node
        only if no other node could have caused it. A missing block counts against every responsible node.
        """
        counts: dict[str, Counter[str]] = {}
        for cell in self:
            if self.promises[cell].expected is not Expected.BLOCKED or self.agrees(cell) is None:
                continue
            enforced = self.agrees(cell)
            responsible = enforcing_nodes(cell, self.promises[cell])
            if not enforced or len(responsible) == 1:
                label = "enforced" if enforced else "not enforced"
                for node in responsible:
                    counts.setdefault(node, Counter())[label] += 1
        return counts


def holds(table: Table, cell: Cell, expected: Expected) -> bool | None:
    """Whether the observed outcome is the expected one; None if it proves nothing.

    A timeout counts only for a connection that works with the policies lifted, whether it should be blocked or open.
    """
    outcome = table.result_of(cell).outcome
    if outcome.through:
        return expected is Expected.OPEN

    silent = outcome is ConnectionOutcome.BLOCKED or (
        outcome is ConnectionOutcome.REFUSED and table.rejects
    )
    if silent and table.works(cell):
        return expected is Expected.BLOCKED
    return None


def enforcing_nodes(cell: Cell, promise: Promise) -> set[str]:
    """The nodes that must drop the packets of a blocked cell, by the direction that denies."""
    sides = {reason.split(":", 1)[0] for reason in promise.why}
    nodes = {"egress": cell.source.node, "ingress": cell.target.node}
    return {node for side, node in nodes.items() if node and side in sides}


def suspects(table: Table) -> list[str]:
    """Returns the nodes that enforce nothing: every connection that only they had to block was open."""
    counts = table.nodes()
    return sorted(
        node for node, count in counts.items() if count["not enforced"] and not count["enforced"]
    )


def is_own_node(cell: Cell) -> bool:
    """Whether the target is the source's own node, which no policy can block."""
    return any(host_of(end) == cell.source.node != "" for end, _ in cell.ends)
