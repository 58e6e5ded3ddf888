"""Says what depends on a workload, and exports dependency maps for Graphviz."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from pytest_k8sha.clusters.dependencies.edges import BLOCKING_LABEL, Edge, Need
from pytest_k8sha.clusters.dependencies.graph import MAX_DEPENDENTS, DependencyMap
from pytest_k8sha.core.text import one_line
from pytest_k8sha.results.labels import listed

POSSIBLE = "A caller known only from its configuration may tolerate the outage."
_WEAKEST_FIRST = ("", "optional", "fallback", "blocking", "required")


def depend_on(dependents: Sequence[str], pronoun: str = "it", limit: int = 2) -> str:
    """Returns a text such as ``payments/api and the route shop.example.com depend on it``.

    It names ``limit`` workloads and one route, and counts the rest.
    """
    routes = [f"the {name}" for name in dependents if name.startswith("route ")]
    workloads = [name.partition(" ")[2] for name in dependents if not name.startswith("route ")]
    names = workloads[:limit] + routes[:1]

    rest = len(dependents) - len(names)
    if rest:
        is_capped = len(dependents) >= MAX_DEPENDENTS
        names.append(f"at least {rest:,} more" if is_capped else f"{rest:,} more")

    verb = "depend" if len(dependents) > 1 else "depends"
    return f"{listed(names, len(names))} {verb} on {pronoun}"


def block_on_hang(callers: Sequence[str]) -> str:
    """Returns a text such as ``shop/web tolerates the errors, but blocks if the calls hang``."""
    names = listed([caller.partition(" ")[2] for caller in callers], 3)
    if len(callers) > 1:
        return f"{names} tolerate the errors, but block if the calls hang"
    return f"{names} tolerates the errors, but blocks if the calls hang"


def need_label(need: str) -> str:
    """Returns a need as users read it."""
    return BLOCKING_LABEL if need == "blocking" else need


def strongest_need(edges: Iterable[Edge]) -> Need:
    """Returns the need of a call about which tests may differ. Empty if no search has shown one."""
    return max((edge.need for edge in edges), key=_WEAKEST_FIRST.index)


def label(edges: Iterable[Edge]) -> str:
    """Says how the edges of one call are known, and whether the call is needed."""
    texts = []
    for edge in edges:
        need = f"({need_label(edge.need)})" if edge.need else ""
        texts.append(" ".join(filter(None, [edge.source, edge.detail, need])))
    return "; ".join(dict.fromkeys(texts))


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

        for address in dependencies.unresolved:
            missing = "port" if address.port else "Service"
            text = f"{address.source} {address.detail} (no such {missing})"
            arrow = f"{quoted(address.caller)} -> {quoted(address.target)}"
            lines.append(f"  {arrow} [style=dashed, label={quoted(text)}];")

        for service, workloads in dependencies.backends.items():
            lines += [
                f"  {quoted(service)} -> {quoted(workload)} [style=dotted];"
                for workload in workloads
            ]
        lines.append("}")
    return "\n".join([*lines, ""])
