"""Lays out a dependency map from left to right. A Service with one workload is drawn as that workload."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import chain, pairwise
from statistics import fmean
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.core.grouping import grouped

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge

WIDTH = 164
"""The width of a box, in SVG units."""
HEIGHT = 38
_COLUMN = 214
"""The distance from one column of boxes to the next."""
_GAP = 12
MAX_CALLS = 80
"""A map with more than half as many calls is drawn by namespace. A namespace with more is only listed."""

Call = tuple[str, str]
"""A caller and its target."""


@dataclass
class Drawing:
    """The layout of one group of calls.

    ``boxes`` has the top left corner of each node, and ``paths`` the SVG path of each call.
    """

    title: str
    calls: dict[Call, list[Edge]]
    boxes: dict[str, tuple[int, int]] = field(default_factory=dict)
    paths: dict[Call, str] = field(default_factory=dict)
    size: tuple[int, int] = (0, 0)


def drawings(dependencies: DependencyMap, budget: int) -> Iterator[Drawing]:
    """Yields drawings with at most ``budget`` calls in all."""
    calls = _calls(dependencies)
    is_small = len(calls) <= MAX_CALLS // 2
    groups: dict[str, list[Call]] = {}
    for call in calls:
        title = "All calls" if is_small else f"Calls from {parts_of(call[0])[1]}"
        groups.setdefault(title, []).append(call)

    for title, members in sorted(groups.items()):
        if budget > 0:
            drawing = Drawing(title, {call: calls[call] for call in members[:budget]})
            if len(drawing.calls) <= MAX_CALLS:
                _lay_out(drawing)
            yield drawing
        budget -= len(members)


def count_calls(maps: Iterable[DependencyMap]) -> int:
    """Returns the number of calls. One that is both declared and observed has two edges, and counts once."""
    return sum(len(_calls(dependencies)) for dependencies in maps)


def _calls(dependencies: DependencyMap) -> dict[Call, list[Edge]]:
    """Groups the edges by caller and target. A call of a workload to itself is left out."""
    calls: dict[Call, list[Edge]] = {}
    for edge in dependencies.edges:
        backends = dependencies.backends.get(edge.target, ())
        target = backends[0] if len(backends) == 1 else edge.target
        if target != edge.caller:
            calls.setdefault((edge.caller, target), []).append(edge)
    return calls


def _columns(calls: list[Call]) -> dict[str, int]:
    """Puts each node to the right of its callers, except where a call closes a cycle."""
    callers = grouped((target, caller) for caller, target in calls)
    columns = dict[str, int]()

    def column(node: str) -> int:
        if node not in columns:
            columns[node] = -1  # ends the recursion if a cycle leads back here
            columns[node] = 1 + max(map(column, callers.get(node, ())), default=-1)
        return columns[node]

    return {node: column(node) for call in calls for node in reversed(call)}


class _Slot(NamedTuple):
    """A place in a column: for the box of a node, or for the lines that pass through on their way to it."""

    column: int
    node: str
    is_box: bool

    @property
    def left(self) -> int:
        return self.column * _COLUMN + 2


def _lay_out(drawing: Drawing) -> None:
    """Sets the boxes, the paths and the size of a drawing."""
    columns = _columns(list(drawing.calls))
    routes = {call: _route(call, columns) for call in drawing.calls}
    middles = _middles(list(routes.values()))

    for slot, middle in middles.items():
        if slot.is_box:
            drawing.boxes[slot.node] = slot.left, middle - HEIGHT // 2

    for call, route in routes.items():
        drawing.paths[call] = _path(route, middles, is_backward=route[0].node != call[0])

    last_column = max(slot.column for slot in middles)
    drawing.size = last_column * _COLUMN + WIDTH + 4, max(middles.values()) + HEIGHT


def _route(call: Call, columns: dict[str, int]) -> list[_Slot]:
    """Returns the slots of a call, from left to right. It gets one in each column that it skips, so that it crosses no
    box. Calls to one target share these."""
    left, right = sorted(call, key=lambda node: columns[node])
    route = [_Slot(columns[left], left, is_box=True)]
    for column in range(columns[left] + 1, columns[right]):
        route.append(_Slot(column, right, is_box=False))
    route.append(_Slot(columns[right], right, is_box=True))
    return route


def _middles(routes: list[list[_Slot]]) -> dict[_Slot, int]:
    """Stacks the slots of each column, and returns the y of the middle of each."""
    predecessors: dict[_Slot, list[_Slot]] = {}
    for route in routes:
        for earlier, slot in pairwise(route):
            predecessors.setdefault(slot, []).append(earlier)

    middles: dict[_Slot, int] = {}

    def preferred_y(slot: _Slot) -> float:
        """Ordering slots by where their lines come from keeps the number of crossings low."""
        if slot not in predecessors:
            return 0
        return fmean(middles[earlier] for earlier in predecessors[slot])

    slots = dict.fromkeys(chain.from_iterable(routes))
    by_column = grouped((slot.column, slot) for slot in slots)
    for column in sorted(by_column):
        bottom = 0
        for slot in sorted(by_column[column], key=preferred_y):
            half = HEIGHT // 2 if slot.is_box else 0
            middles[slot] = bottom + _GAP + half
            bottom = middles[slot] + half
    return middles


def _path(route: list[_Slot], middles: dict[_Slot, int], *, is_backward: bool) -> str:
    """Returns the SVG path from the edge of one box through the slots to the edge of the other."""
    points = []
    for slot in route:
        points += [(slot.left, middles[slot]), (slot.left + WIDTH, middles[slot])]
    points = points[1:-1]  # without the far edges of the first and the last box
    if is_backward:  # a little lower, so that it does not hide the call in the other direction
        points = [(x, y + 9) for x, y in reversed(points)]

    x, y = points[0]
    segments = [f"M{x},{y}"]
    for (x1, y1), (x2, y2) in pairwise(points):
        halfway = (x1 + x2) // 2
        segments.append(f"C{halfway},{y1} {halfway},{y2} {x2},{y2}")
    return "".join(segments)
