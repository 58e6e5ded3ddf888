"""Lays out a dependency map from left to right. A Service with one workload is drawn as that workload."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import pairwise
from statistics import fmean
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.core.grouping import grouped

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge

WIDTH = 164
HEIGHT = 38
_COLUMN = 214
_GAP = 12
MAX_CALLS = 80
"""A map with more than half as many calls is drawn by namespace. A namespace with more is only listed."""

Call = tuple[str, str]


@dataclass
class Drawing:
    """``boxes`` has the top left corner of each node, and ``paths`` the SVG path of each call."""

    title: str
    calls: dict[Call, list[Edge]]
    boxes: dict[str, tuple[int, int]] = field(default_factory=dict)
    paths: dict[Call, str] = field(default_factory=dict)
    size: tuple[int, int] = (0, 0)


def drawings(dependencies: DependencyMap, budget: int) -> Iterator[Drawing]:
    """Yields drawings with at most ``budget`` calls in all."""
    single = {
        service: names[0] for service, names in dependencies.backends.items() if len(names) == 1
    }
    ends = ((edge, single.get(edge.target, edge.target)) for edge in dependencies.edges)
    calls = grouped(((edge.caller, target), edge) for edge, target in ends if target != edge.caller)
    is_small = len(calls) <= MAX_CALLS // 2
    groups = grouped(
        ("All calls" if is_small else f"Calls from {parts_of(call[0])[1]}", call) for call in calls
    )
    for title, members in sorted(groups.items()):
        if budget > 0:
            drawing = Drawing(title, {call: calls[call] for call in members[:budget]})
            yield _laid_out(drawing) if len(drawing.calls) <= MAX_CALLS else drawing
        budget -= len(members)


def _columns(calls: list[Call]) -> dict[str, int]:
    """Puts each node to the right of its callers, except where a call closes a cycle."""
    callers = grouped((target, caller) for caller, target in calls)
    columns = dict[str, int]()

    def column(node: str) -> int:
        if node not in columns:
            columns[node] = -1
            columns[node] = 1 + max(map(column, callers.get(node, ())), default=-1)
        return columns[node]

    return {node: column(node) for call in calls for node in reversed(call)}


def _laid_out(drawing: Drawing) -> Drawing:
    """A call that skips a column gets a slot in it, so that it crosses no box. Calls to one target share these."""
    columns = _columns([*drawing.calls])
    chains = {}
    for call in drawing.calls:
        left, right = sorted(call, key=columns.__getitem__)
        between = ((column, right, False) for column in range(columns[left] + 1, columns[right]))
        chains[call] = [(columns[left], left, True), *between, (columns[right], right, True)]

    before = grouped((b, a) for chain in chains.values() for a, b in pairwise(chain))
    middle: dict[tuple[int, str, bool], int] = {}
    slots = grouped(
        (slot[0], slot)
        for slot in dict.fromkeys(slot for chain in chains.values() for slot in chain)
    )
    for column, members in sorted(slots.items()):
        bottom = 0
        heights = {
            slot: fmean([middle[earlier] for earlier in before.get(slot, ())] or [0])
            for slot in members
        }
        for slot in sorted(members, key=heights.__getitem__):
            half = HEIGHT // 2 if slot[2] else 0
            middle[slot] = bottom + _GAP + half
            bottom = middle[slot] + half
            if slot[2]:
                drawing.boxes[slot[1]] = column * _COLUMN + 2, middle[slot] - half

    for call, chain in chains.items():
        points = [(slot[0] * _COLUMN + 2 + x, middle[slot]) for slot in chain for x in (0, WIDTH)][
            1:-1
        ]
        points = points if chain[0][1] == call[0] else [(x, y + 9) for x, y in reversed(points)]
        curves = (
            f"C{(x1 + x2) // 2},{y1} {(x1 + x2) // 2},{y2} {x2},{y2}"
            for (x1, y1), (x2, y2) in pairwise(points)
        )
        drawing.paths[call] = f"M{points[0][0]},{points[0][1]}{''.join(curves)}"

    drawing.size = max(slots) * _COLUMN + WIDTH + 4, max(middle.values()) + HEIGHT
    return drawing
