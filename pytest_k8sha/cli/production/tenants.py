"""``k8sha tenants``: the tenants of existing clusters, their usage and cost, and who reaches whom, read-only."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.production.tenants_find import find
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.text import csv_cell
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.spec import FleetSpec
    from pytest_k8sha.models.tenants.tenant import Tenant


@click.group("tenants", cls=options.Group, commands=[find])
def tenants() -> None:
    """Propose a tenant mapping, show usage and cost, and show which tenants can reach each other."""


@tenants.command("usage")
@options.clusters
@click.option(
    "--prices",
    type=options.FILE,
    help="A price file (its schema: `k8sha schema prices`); without one, only quotas are shown.",
)
@click.option(
    "--warn",
    type=click.FloatRange(1, 100),
    default=80,
    show_default=True,
    help="Warn at this percentage of a quota.",
)
@click.option(
    "--full",
    type=click.FloatRange(1, 100),
    default=90,
    show_default=True,
    help="Fail at this percentage of a quota.",
)
@click.option(
    "--csv",
    "as_csv",
    is_flag=True,
    help="Print comma-separated values, and nothing else, to the standard output.",
)
@options.as_json
def usage(
    cluster: tuple[str, ...],
    fleet: Path | None,
    prices: Path | None,
    warn: float,
    full: float,
    *,
    as_csv: bool,
    as_json: bool,
) -> None:
    """Show the quota usage of each tenant, and the cost of its requests: amount * price * hours.

    The clusters must exist (kept by `k8sha up`, or a context), and the tenants are those of the fleet file. The exit
    code is 1 when a quota is full, else 0.
    """
    from fractions import Fraction

    from pytest_k8sha.models.tenants.resource_usage import prices as price_files
    from pytest_k8sha.models.tenants.resource_usage.usage import Thresholds, bills, uses

    if as_csv and as_json:
        raise UsageError("--csv and --json are mutually exclusive")
    if warn > full:
        raise UsageError("--warn is above --full", value=f"--warn {warn:g} --full {full:g}")

    spec = inputs.read_fleet(cluster, fleet)
    price_list = price_files.read(prices) if prices else None
    limits = Thresholds(Fraction(str(warn)) / 100, Fraction(str(full)) / 100)

    rows: list[dict[str, Any]] = []
    costs: list[dict[str, Any]] = []
    for name, opened, described in _clusters_with_tenants(spec):
        rows += [{"cluster": name, **use.row(limits)} for use in uses(opened, described)]
        if price_list:
            costs += [{"cluster": name, **row} for row in bills(opened, described, price_list)]

    if as_json:
        console.dump({"quotas": rows, "cost": costs})
    elif as_csv:
        console.write(written(costs if price_list else rows))
    else:
        _show(rows, costs)

    sys.exit(int(any(row["state"] == "full" for row in rows)))


def _clusters_with_tenants(spec: FleetSpec) -> Iterator[tuple[str, Cluster, list[Tenant]]]:
    """Yields each cluster of the fleet with its tenants. Raises `UsageError` if a cluster is missing or has no
    tenant."""
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models

    models = Models()
    for name, order in spec.clusters.items():
        if not order.tenants:
            raise UsageError(
                "no tenant is declared for this cluster", value=name, remedy="use a fleet file"
            )

        with existing_clusters.require(name, order) as cluster:
            described = [
                models.describe(cluster, tenant) for tenant in models.prepare(order.tenants)
            ]
            yield name, cluster, described


@tenants.command("reach")
@options.clusters
@click.option(
    "--from", "source", metavar="TENANT", help="Only connections from this tenant's pods."
)
@click.option("--to", "target", metavar="TENANT", help="Only connections to this tenant's pods.")
@options.as_json
def reach(
    cluster: tuple[str, ...],
    fleet: Path | None,
    source: str | None,
    target: str | None,
    *,
    as_json: bool,
) -> None:
    """Show which workloads of a tenant the pods of other tenants can reach, according to the NetworkPolicies.

    NetworkPolicies and running pods are read, and no packet is sent. The clusters must exist (kept by `k8sha up`, or a
    context), and the tenants are those of the fleet file. The exit code is 1 when a connection is allowed or cannot be
    evaluated, else 0.
    """
    from pytest_k8sha.models.network import tenant_connections

    spec = inputs.read_fleet(cluster, fleet)
    rows: list[dict[str, Any]] = []
    notes: list[dict[str, str]] = []
    for name, opened_cluster, described in _clusters_with_tenants(spec):
        names = [tenant.name for tenant in described]
        for option, value in (("--from", source), ("--to", target)):
            if value and value not in names:
                raise UsageError(
                    f"{option}: cluster {name} has no such tenant", value=value, allowed=names
                )

        if len(names) < 2:
            raise UsageError(f"cluster {name} has one tenant, and two are needed", value=names[0])

        connections = tenant_connections.read(opened_cluster, described)
        table = connections.table(source or "", target or "")
        rows += [{"cluster": name, **row} for row in table]
        notes += [{"cluster": name, "note": note} for note in connections.notes()]

    if as_json:
        console.dump({"connections": rows, "notes": notes})
    else:
        columns = ["cluster", "source", "target", "observed", "port", "pods", "why"]
        headers = ["cluster", "from", "to", "answer", "ports", "pods", "policies"]
        console.table(headers, _cells(rows, columns))
        for note in notes:
            console.say(f"{note['cluster']}: {note['note']}")

    is_isolated = all(row["agrees"] == "yes" for row in rows)
    sys.exit(0 if is_isolated else 1)


def written(rows: Sequence[dict[str, Any]]) -> str:
    """Returns the rows as CSV with a header line."""
    import csv
    import io

    text = io.StringIO()
    if rows:
        writer = csv.DictWriter(text, list(rows[0]), lineterminator="\n")
        writer.writeheader()
        writer.writerows({name: csv_cell(value) for name, value in row.items()} for row in rows)
    return text.getvalue()


def _show(rows: Sequence[dict[str, Any]], costs: Sequence[dict[str, Any]]) -> None:
    """Prints the usage of each quota, and the costs if there are any."""
    columns = ["cluster", "tenant", "quota", "resource", "used", "hard"]
    console.table([*columns, "%", "state"], _cells(rows, [*columns, "percent", "state"]))
    if costs:
        _show_costs(costs)


def _show_costs(costs: Sequence[dict[str, Any]]) -> None:
    columns = ["cluster", "tenant", "item", "amount", "unit", "price", "hours", "cost"]
    formatted = [row | {"cost": f"{row['cost']:.2f} {row['currency']}"} for row in costs]
    console.table(columns, _cells(formatted, columns))

    totals: dict[tuple[str, str, str], float] = {}
    for row in costs:
        key = (row["cluster"], row["tenant"], row["currency"])
        totals[key] = round(totals.get(key, 0.0) + row["cost"], 2)

    for (name, tenant, currency), total in totals.items():
        console.say(f"{tenant} on {name}: {total:.2f} {currency}")


def _cells(rows: Sequence[dict[str, Any]], keys: list[str]) -> Iterator[list[Any]]:
    for row in rows:
        yield [row[key] for key in keys]
