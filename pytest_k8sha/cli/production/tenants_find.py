"""``k8sha tenants find``: proposes a tenant mapping file for a cluster, and lists namespaces that a file omits."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.discovery.proposal import Missed, Proposal


@click.command("find", cls=options.Command)
@options.clusters
@click.option(
    "--label", default="", metavar="KEY", help="The label of a namespace that names its tenant."
)
@click.option(
    "--mapping",
    type=options.FILE,
    help="An existing mapping file: print the namespaces that it omits.",
)
@options.as_json
def find(
    cluster: tuple[str, ...], fleet: Path | None, label: str, mapping: Path | None, *, as_json: bool
) -> None:
    """Propose a tenant mapping file for a cluster, for you to review, correct and keep.

    Namespaces are grouped by the owners that Capsule, HNC and Rancher record, by a label such as team, and by the users
    and groups that are bound in them; comments give the reasons. It only reads the cluster. With
    `--mapping`, the exit code is 1 when the file omits a namespace or lists one that does not exist, else 0.
    """
    from pytest_k8sha.models.tenants.discovery import mapping as mapping_files
    from pytest_k8sha.models.tenants.discovery import proposal as proposals

    file = mapping_files.read_file(mapping) if mapping else None
    name, proposal = _read(cluster, fleet, label)
    if file is not None:
        missed = proposal.missed(file)
        absent = proposal.absent(file)
        if as_json:
            console.dump(
                {"cluster": name, "missed": [vars(entry) for entry in missed], "absent": absent}
            )
        else:
            _show(proposal, missed, absent, str(mapping))
        sys.exit(int(bool(missed or absent)))

    if not proposal.tenants:
        problem = "each namespace of this cluster belongs to the platform"
        raise EnvironmentFailure(
            problem, value=name, remedy="name the label of the tenants' namespaces: --label KEY"
        )

    if as_json:
        entries = [tenant.as_dict() for tenant in proposal.tenants]
        console.dump({"tenants": entries, "platform": [*proposal.platform]})
    else:
        console.say(proposals.as_yaml(proposal, name))


def _read(clusters: tuple[str, ...], fleet: Path | None, label: str) -> tuple[str, Proposal]:
    """Returns the name of the selected cluster, and the proposed mapping for it."""
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.models.tenants.discovery import proposal as proposals

    if not clusters and fleet is None:
        raise UsageError(
            "no cluster is specified",
            remedy="--cluster prod=context:NAME, a context of the kubeconfig",
        )

    spec = inputs.read_fleet(clusters, fleet)
    if len(spec.clusters) != 1:
        problem = "a mapping file describes one cluster"
        raise UsageError(problem, value=", ".join(spec.clusters), remedy="name one: --cluster")

    (name, order), *_ = spec.clusters.items()
    with existing_clusters.require(name, order) as cluster:
        return name, proposals.read(cluster, label)


def _show(proposal: Proposal, missed: Sequence[Missed], absent: Sequence[str], path: str) -> None:
    """Prints the differences as a table, and the entries for tenants that are missing from the file."""
    from pytest_k8sha.models.tenants.discovery.proposal import entry_lines

    if not (missed or absent):
        console.say(f"{path} names each namespace of the cluster's tenants")
        return

    rows = [(entry.namespace, entry.remedy, entry.reason) for entry in missed]
    rows += [(name, "remove it", "it does not exist, or is being deleted") for name in absent]
    console.table(["namespace", f"in {path}", "why"], rows)
    new = {entry.namespace for entry in missed if not (entry.tenant or entry.platform)}
    for tenant in proposal.tenants:
        if new.issuperset(tenant.namespaces):
            console.say("\n".join(entry_lines(tenant)))
