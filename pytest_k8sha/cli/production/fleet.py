"""``k8sha fleet``: the status of many clusters, and the drift between them."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.models.fleet.drift_scope import LeftOut
    from pytest_k8sha.models.fleet.overview import Overview


@click.group("fleet", cls=options.Group)
def fleet() -> None:
    """Compare many clusters."""


@fleet.command("status")
@options.contexts
@click.option("--all-contexts", is_flag=True, help="Read every context of the kubeconfig.")
@click.option(
    "--timeout",
    type=options.Seconds(),
    default=10.0,
    show_default=True,
    help="Timeout per cluster (s).",
)
@options.as_json
def status(
    contexts: tuple[str, ...],
    kubeconfig: Path | None,
    *,
    all_contexts: bool,
    timeout: float,
    as_json: bool,
) -> None:
    """Show the status of clusters side by side, read-only: API latency, nodes, health, credentials, permissions, load
    balancers, resources and versions, and the differences between clusters.

    Without options: the clusters that `k8sha up` keeps. Exit code 1 when a cluster has a problem, or when its health or
    its nodes cannot be read.
    """
    from pytest_k8sha.cli.existing_clusters import opened
    from pytest_k8sha.core.model import Verdict
    from pytest_k8sha.models.fleet import overview

    with opened(_states(contexts, kubeconfig, all_contexts=all_contexts)) as clusters:
        result = overview.collect_status(clusters, timeout)

    if as_json:
        console.dump(result.as_dict())
    else:
        show(result)

    sys.exit(0 if result.verdict is Verdict.PASSED else 1)


@fleet.command("drift")
@options.contexts
@click.option(
    "--namespace",
    default="",
    metavar="NAME",
    help="Compare only objects in this namespace (default: all).",
)
@click.option(
    "--kind",
    "kinds",
    multiple=True,
    metavar="APIVERSION/KIND",
    help="A kind to compare, such as apps/v1/Deployment or v1/Service. Repeatable (default: workloads, ConfigMaps,"
    " Services, Ingresses, policies, quotas and roles outside system namespaces).",
)
@options.repeatable(
    "--override",
    "overrides",
    metavar="KIND[/NAMESPACE/NAME]:PATH",
    help="An intended difference, such as Deployment.apps/shop/web:spec.replicas.",
)
@click.option(
    "--timeout",
    type=options.Seconds(),
    default=60.0,
    show_default=True,
    help="Total timeout, in seconds.",
)
@options.as_json
def drift(
    contexts: tuple[str, ...],
    kubeconfig: Path | None,
    namespace: str,
    kinds: tuple[str, ...],
    overrides: tuple[str, ...],
    *,
    timeout: float,
    as_json: bool,
) -> None:
    """Compare the objects of clusters with those of the first one, read-only, and list every difference by its path.

    Fields that the API server sets are ignored, and so is the order of lists where it has no meaning. Values are not
    shown. The output says what was not compared. Exit code 1 when something differs.
    """
    from pytest_k8sha.cli.existing_clusters import opened
    from pytest_k8sha.models.fleet import drift as drifts
    from pytest_k8sha.models.fleet import drift_scope

    compared_kinds = [drifts.kind_of(text) for text in kinds] or drifts.USUAL
    declared = [drifts.Override.parse(text) for text in overrides]
    states = _states(contexts, kubeconfig, all_contexts=False)
    if len(states) < 2:
        problem = "drift compares two or more clusters"
        raise UsageError(problem, value=", ".join(states), remedy="name two with --context")

    with opened(states) as clusters:
        # Every kind that the user named must be readable.
        optional = () if kinds else drifts.optional_kinds()
        reading = drifts.gather(
            clusters, compared_kinds, namespace, timeout=timeout, optional=optional
        )
        for error in reading.problems.values():
            raise error

        by_cluster = reading.objects
        if not kinds and not namespace:
            by_cluster = {name: _outside_system(objects) for name, objects in by_cluster.items()}
        differences = drifts.compare(by_cluster, declared)
        other_kinds = drift_scope.other_kinds(clusters.values(), compared_kinds, optional)

    counts = {name: len(objects) for name, objects in by_cluster.items()}
    in_system_namespaces = sum(map(len, reading.objects.values())) - sum(counts.values())
    if in_system_namespaces:
        reading.ignored["it is in a system namespace"] = in_system_namespaces
    left_out = drift_scope.LeftOut(other_kinds, reading.ignored, namespace, "", list(overrides))

    skipped = {}
    for (group, kind), reason in sorted(reading.skipped.items()):
        skipped[f"{kind}.{group}"] = reason

    if as_json:
        described = [difference.as_dict() for difference in differences]
        document = {"objects": counts, "differences": described, "left_out": vars(left_out)}
        console.dump({**document, "skipped": skipped} if skipped else document)
    else:
        console.say_all(_drift_lines(differences, counts, skipped, left_out))

    sys.exit(1 if differences else 0)


def _drift_lines(
    differences: Sequence[object],
    counts: dict[str, int],
    skipped: dict[str, str],
    left_out: LeftOut,
) -> Iterator[str]:
    """``counts`` has the compared objects of each cluster, and ``skipped`` the reason for each unread kind."""
    yield from map(str, differences)
    for kind, reason in skipped.items():
        yield f"{kind} was not compared: {reason}"
    for part in left_out.parts():
        yield f"Not compared: {part}"
    if left_out.kinds:
        yield "--kind compares other kinds, and --json lists them all."

    read = ", ".join(f"{count} in {name}" for name, count in counts.items())
    yield f"{len(differences)} differences; objects compared: {read}"


def show(result: Overview) -> None:
    """Prints the status of the clusters as a table, the permissions of each context, and the problems."""
    from pytest_k8sha.core import clock
    from pytest_k8sha.core.model import Verdict
    from pytest_k8sha.models.fleet import VERBS, table

    columns = ["cluster", "state", *table.COLUMNS]
    cells = []
    for row in table.rows(result, clock.epoch()):
        row["state"] = table.ClusterHealth(row["state"]).label
        cells.append([row[column] for column in columns])
    console.table(columns, cells)

    permissions = table.rights(result)
    if permissions:
        console.say(f"permissions of each context (all: {', '.join(VERBS)}):")
        console.table(list(permissions[0]), [list(row.values()) for row in permissions])

    errors_first = sorted(result.remarks, key=lambda remark: not remark.is_error)
    for remark in errors_first:
        level = "ERROR" if remark.is_error else "note "
        console.say(f"{level}  {remark.cluster} {remark.what}")

    if result.verdict is Verdict.INCONCLUSIVE:
        console.say("parts that could not be read may have problems")

    responding = sum(cluster_status.is_reachable for cluster_status in result.statuses)
    console.say(f"{responding} of {len(result.statuses)} clusters responded in {result.took:.1f} s")


def _outside_system(objects: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    from pytest_k8sha.models.workloads.namespaces import is_system

    return [obj for obj in objects if not is_system(obj["metadata"].get("namespace", ""))]


def _states(
    contexts: tuple[str, ...], file: Path | None, *, all_contexts: bool
) -> dict[str, ClusterState]:
    """Returns the clusters to read. An unknown context is included, so that it is reported with the others."""
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters.kube import kubeconfig
    from pytest_k8sha.clusters.providers.base import ClusterState

    if contexts and all_contexts:
        raise UsageError("--context and --all-contexts are mutually exclusive")

    names = kubeconfig.names(file) if all_contexts else list(dict.fromkeys(contexts))
    if all_contexts and not names:
        paths = ", ".join(map(str, kubeconfig.paths(file)))
        raise UsageError("the kubeconfig has no context", value=paths)

    if names:
        return {name: ClusterState(name, "context", "", str(file or ""), name) for name in names}

    kept = existing_clusters.provisioner().kept()
    if not kept:
        remedy = "give --context or --all-contexts, or create clusters with `k8sha up`"
        raise UsageError("there is no cluster to read", remedy=remedy)
    return dict(kept)
