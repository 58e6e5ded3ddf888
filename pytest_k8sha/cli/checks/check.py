"""``k8sha check``: the read-only checks and the rehearsal, on the current context."""

from __future__ import annotations

import re
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.checks import run_output
from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.runs.request import RunRequest
from pytest_k8sha.runs.selection import select

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.kubeconfig import Context


_EPILOG = """
The patches are rehearsed after the list is printed. With --json, --details or --verbose, all output comes at
the end. Ctrl-C skips the patches: the record and the report are complete, and the exit code is 130.

A patch passes if the API server admits it, its rollout finishes, the problem is gone, no loss or upgrade
leaves a workload with fewer ready replicas than before, and no further budget stops the upgrade. A budget
that no patch affects is counted from its status. If a patch fails, smaller ones are tried, in at most four
rounds. If the patches together leave no room for another workload, the less urgent half is left out.
"""


@click.command("check", cls=options.Command, epilog=_EPILOG)
@options.contexts
@options.clusters
@options.standby
@options.skip("AVL-WIF is the rehearsal.")
@click.option(
    "--no-rehearse-patches",
    is_flag=True,
    help="Show the patches without trying them on a copy. Faster.",
)
@click.option(
    "--prometheus",
    metavar="URL",
    help="The cluster's Prometheus, for volumes and for the peaks and trend of usage.",
)
@options.teams
@options.team_label
@options.check_registry
@options.api_only
@options.results
def check(
    *,
    contexts: tuple[str, ...],
    kubeconfig: Path | None,
    cluster: tuple[str, ...],
    fleet: Path | None,
    skip: tuple[str, ...],
    no_rehearse_patches: bool,
    prometheus: str | None = None,
    standby: tuple[str, ...] = (),
    **values: Any,
) -> None:
    """Check a cluster that is in use, and list what to fix first. The cluster is only read.

    Without options, it checks the current context. It runs every read-only check. On a local copy, it rehearses the
    loss of each zone and node, and an upgrade. It prints the list, and then rehearses the patches of the problems. The
    exit codes are those of `k8sha run`.
    """
    if (cluster or fleet) and (contexts or kubeconfig):
        problem = "--context and --kubeconfig exclude --cluster and --fleet"
        raise UsageError(problem, remedy="use --cluster NAME=context:CONTEXT,kubeconfig=FILE")

    selection = select([], skip=options.split(skip))
    if not (cluster or fleet):
        cluster = _clusters(contexts, kubeconfig)
        standby = tuple(_with_cluster_names(value, contexts, cluster) for value in standby)

    if prometheus is not None:
        if len(cluster) != 1 or "," in prometheus:
            problem = "--prometheus takes one URL without a comma, for one cluster"
            raise UsageError(problem, remedy="give each cluster the key prometheus=URL")
        cluster = (f"{cluster[0]},prometheus={prometheus}",)

    request = RunRequest(
        cluster=cluster,
        fleet=fleet,
        standby=standby,
        impact="observe",
        whatif=True,
        rehearse_patches=not no_rehearse_patches,
        **values,
    )
    code, _ = run_output.execute(request, selection)
    sys.exit(code)


def _clusters(contexts: tuple[str, ...], file: Path | None) -> tuple[str, ...]:
    """Returns the value of ``--cluster`` for each context, and says which they are."""
    from pytest_k8sha.clusters.kube import kubeconfig

    requested = dict.fromkeys(contexts or [""])  # an empty name means the current context
    resolved = [kubeconfig.load(file, name) for name in requested]
    file_option = f",kubeconfig={file.absolute()}" if file else ""
    remedy = "list the clusters in a fleet file, and use --fleet"

    values: dict[str, str] = {}
    for loaded in resolved:
        context = loaded.name
        name = _kept_name(loaded) or cluster_name(context)
        if name in values:
            raise UsageError(f"two contexts would be called {name}", value=context, remedy=remedy)
        if "," in f"{context}{file}":  # it separates the keys of --cluster
            raise UsageError("a name or path has a comma", value=context, remedy=remedy)

        values[name] = f"{name}=context:{context}{file_option}"
        alias = "" if name == context else f" as {name}"
        console.note(f"checking the context {context}{alias}, read-only")
    return tuple(values.values())


def _with_cluster_names(standby: str, contexts: tuple[str, ...], clusters: tuple[str, ...]) -> str:
    """Returns a value of ``--standby`` in which each context is replaced by the name of its cluster."""
    names = [option.partition("=")[0] for option in clusters]
    by_context = dict(zip(dict.fromkeys(contexts), names, strict=False))
    return "=".join(by_context.get(part, part) for part in standby.split("="))


def _kept_name(context: Context) -> str:
    """Returns the name of the kept cluster that a context belongs to, as pytest uses it. Empty if there is none."""
    from pytest_k8sha.clusters.kube import kubeconfig
    from pytest_k8sha.clusters.providers.base import STATE_FILE, ClusterState
    from pytest_k8sha.core.settings import Settings

    for file in Settings.from_environment().fleets.glob(f"*/{STATE_FILE}"):
        with suppress(K8shaError):  # a damaged kept cluster must not prevent the check of another
            state = ClusterState.load(file.parent)
            if not state.made or state.context != context.name:
                continue
            if kubeconfig.load(state.kubeconfig, state.context).server == context.server:
                return state.name
    return ""


def cluster_name(context: str) -> str:
    """Returns a valid name for reports and exceptions. Drops the account, region or user that providers put first."""
    if context.startswith("gke_"):  # gke_PROJECT_LOCATION_NAME
        last = context.rpartition("_")[2]
    else:  # such as arn:aws:eks:REGION:ACCOUNT:cluster/NAME, or USER@NAME
        last = re.split("[/@]", context)[-1]

    name = re.sub("[^a-z0-9]+", "-", last.lower()).lstrip("-0123456789")
    return name[:32].rstrip("-") or "cluster"
