"""Turns probed connections into findings: one for each source and target, with the connections that failed."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import Table, holds
from pytest_k8sha.checks.tenancy.network_isolation.network_policies import SHOWN
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.experiments.connections.probing.probe_pods import HOST_PORTS
from pytest_k8sha.models.network.connectivity_matrix import Ask, Cell, Expected, Route
from pytest_k8sha.models.network.endpoints import Pod, namespaces_of
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.checks.tenancy.network_isolation.survey import Survey
    from pytest_k8sha.core.verdicts.judge import Judge

NO_ANSWER = "nothing answers there even with the policies lifted, so silence proves nothing"


def judge_cells(
    judge: Judge,
    survey: Survey,
    cells: Iterable[Cell],
    expected: Expected,
    *,
    skip_unanswered: bool = False,
) -> None:
    """Adds one finding for each source and target.

    ``skip_unanswered``: a target without any answer is skipped with that reason.
    """
    table = survey.table
    pairs = grouped(
        ((endpoint_name(cell.source), cell.what or endpoint_name(cell.target)), cell)
        for cell in cells
    )
    for (source, target), pair_cells in pairs.items():
        subject = f"{source} → {target}"
        scoped = about_connection(judge, pair_cells[0], survey.owner)
        results = {cell: holds(table, cell, expected) for cell in pair_cells}
        broken = [cell for cell, as_expected in results.items() if as_expected is False]
        undecided = [cell for cell, as_expected in results.items() if as_expected is None]
        if broken:
            first = pair_cells[0]
            name = f"{_stable_name(first.source)} → {first.what or _stable_name(first.target)}"
            code = cause_code(expected, broken)
            namespace = namespace_of(broken[0], survey.owner)
            seen = describe_cells(table, broken)
            scoped.failed(subject, seen, name=name, code=code, namespace=namespace)
        elif (
            undecided
            and skip_unanswered
            and not any(table.works(c) or c.ask is Ask.ECHO for c in pair_cells)
        ):
            scoped.skipped(subject, NO_ANSWER)
        elif undecided:
            scoped.inconclusive(subject, describe_cells(table, undecided))
        else:
            placements = ", ".join(sorted({cell.placement for cell in pair_cells}))
            scoped.passed(subject, f"{expected} in all {len(pair_cells)} ways ({placements})")


def about_connection(judge: Judge, cell: Cell, tenants: Collection[str]) -> Judge:
    """The object is the namespace that must act, and the namespace of the other end is related."""
    return about_namespace(
        judge, namespace_of(cell, tenants), *namespaces_of([cell.source, cell.target])
    )


def namespace_of(cell: Cell, tenants: Collection[str]) -> str:
    """The namespace that must act: the target's if it is one of the ``tenants``, and otherwise the source's."""
    if isinstance(cell.target, Pod) and cell.target.namespace.name in tenants:
        return cell.target.namespace.name
    return cell.source.namespace.name


def cause_code(expected: Expected, cells: Iterable[Cell] = ()) -> str:
    """Returns the cause code, including the ports. Node ports and the host ports of probe pods differ between runs, so
    a node port counts as its target port, and those host ports are omitted."""
    kind = "connection-blocked" if expected is Expected.OPEN else "connection-open"
    ports = set()
    for cell in cells:
        port = cell.ends[0][1] if cell.route is Route.NODE_PORT else cell.port
        if not HOST_PORTS.start <= port <= HOST_PORTS.stop:
            ports.add(f"{cell.protocol}/{port}")

    if not ports:
        return kind
    return f"{kind}:{','.join(sorted(ports))}"


def _stable_name(endpoint: object) -> str:
    """Names a pod by its namespace and node, because the names of probe pods differ between runs."""
    if isinstance(endpoint, Pod):
        return f"{endpoint.namespace.name} on {endpoint.node}"
    return str(endpoint)


def endpoint_name(endpoint: object) -> str:
    if isinstance(endpoint, Pod) and endpoint.node:
        return f"{endpoint} on {endpoint.node}"
    return str(endpoint)


def describe_cells(table: Table, cells: list[Cell]) -> str:
    """Describes the first few connections: what happened to their packets, and what the policies say."""
    texts = []
    for cell in cells[:SHOWN]:
        observation = table.result_of(cell)
        lifted = "" if table.works(cell) is not False else ", and the same with the policies lifted"
        promise = table.promises[cell]
        detail = (
            f" ({observation.detail})"
            if observation.detail and not observation.outcome.through
            else ""
        )
        texts.append(
            f"{cell.route} {cell.protocol}/{cell.port} to the {cell.placement}: {observation.outcome}{detail}{lifted}; "
            f"the policies say {promise.expected}: {'; '.join(promise.why)}"
        )

    rest = f"; and {len(cells) - SHOWN} more connections" if len(cells) > SHOWN else ""
    return " | ".join(texts) + rest


def measured(judge: Judge, survey: Survey) -> None:
    """Records the measurements of the survey and its table."""
    settled = survey.settled
    judge.measure("cells", len(settled.table.promises), "cells")
    for key, count in sorted(settled.table.count().items()):
        judge.measure(key, count, "cells")

    fastest = min(settled.per_table)
    judge.measure("time for a table", fastest, "s", lo=fastest, hi=max(settled.per_table))
    judge.measure("speed", round(len(settled.table.promises) / fastest, 1), "cells/s")
    if settled.hi is not None:
        judge.measure(
            "time until every policy was enforced", settled.hi, "s", lo=settled.lo, hi=settled.hi
        )

    judge.table("truth table", settled.table.rows())
