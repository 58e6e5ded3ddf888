"""Says what depends on a workload, and exports dependency maps for Graphviz."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import MAX_DEPENDENTS, DependencyMap
from pytest_k8sha.core.text import one_line
from pytest_k8sha.reports.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Edge

POSSIBLE = "A declared dependency only makes an outage possible."


def depend_on(dependents: Sequence[str], pronoun: str = "it", limit: int = 2) -> str:
    """Such as ``payments/api and the route shop.example.com depend on it``. ``limit`` workloads are named."""
    routes = [f"the {name}" for name in dependents if name.startswith("route ")]
    names = [
        *[name.partition(" ")[2] for name in dependents if not name.startswith("route ")][:limit],
        *routes[:1],
    ]
    rest = len(dependents) - len(names)
    if rest:
        names.append(f"{'at least ' * (len(dependents) >= MAX_DEPENDENTS)}{rest:,} more")

    return f"{listed(names, len(names))} {'depend' if dependents[1:] else 'depends'} on {pronoun}"


def label(edges: Iterable[Edge]) -> str:
    """Says how the edges of one call are known, and whether the call is needed."""
    return "; ".join(
        dict.fromkeys(
            " ".join(filter(None, [e.source, e.detail, e.need and f"({e.need})"])) for e in edges
        )
    )


def as_dot(maps: Mapping[str, DependencyMap]) -> str:
    """Returns a graph for each cluster. Observed edges are solid, and declared ones dashed."""

    def quoted(text: str) -> str:
        return '"' + one_line(text).replace("\\", "\\\\").replace('"', '\\"') + '"'

    lines = []
    for cluster, dependencies in (maps or {"no map": DependencyMap()}).items():
        lines += [
            f"digraph {quoted(cluster)} {{",
            f"  rankdir=LR; node [shape=box]; label={quoted(dependencies.gap_text)};",
        ]
        for edge in dependencies.edges:
            text = f"{edge.port or ''} {label([edge])}"
            style = "solid" if edge.source == "observed" else "dashed"
            lines.append(
                f"  {quoted(edge.caller)} -> {quoted(edge.target)} [style={style}, label={quoted(text)}];"
            )

        for service, workloads in dependencies.backends.items():
            lines += [
                f"  {quoted(service)} -> {quoted(workload)} [style=dotted];"
                for workload in workloads
            ]
        lines.append("}")
    return "\n".join([*lines, ""])
