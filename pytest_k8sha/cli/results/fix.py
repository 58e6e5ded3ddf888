"""``k8sha fix``: prints the patches for the problems of a run, or writes them to a folder."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.errors import UsageError, write_errors

if TYPE_CHECKING:
    from pytest_k8sha.results.fixes.fix_plan import Plan
    from pytest_k8sha.results.fixes.fix_sources import SourceFolder


_EPILOG = """
A fix that starts a rollout is offered only if all replicas are ready, the strategy keeps one available, and
no quota, host port, anti-affinity, minDomains or volume could block a new pod. Pods that are tied to one
zone, or whose minAvailable no spread can meet, get no spread constraints.

A namespace gets no patch for a quota or for Pod Security `enforce` if a program may create pods there. That
is assumed if a RoleBinding there gives this permission to a workload, or to an account that cannot create
Deployments. It is also assumed if a custom resource owns a workload there. A workload with the cluster-wide
permission counts if it runs there, or has custom resources or pods without an owner there.

A tool in another namespace that may write every kind, such as Argo CD, does not count. With any other
cluster-wide permission to create pods, the patch is only partly rehearsed.

Rook gets a patch only while Ceph is HEALTH_OK. More monitors or managers need enough matching nodes.
allowMultiplePerNode: false needs daemons that already run on separate nodes. A third copy or failureDomain:
host needs a pool with two copies, three failure domains with OSDs, and half of the capacity free afterwards.
A healthy Longhorn volume gets three replicas if three nodes have one or room for one.

A CloudNativePG or Velero schedule is resumed if it is the only candidate and would work. A backup CronJob is
resumed if the plan names it, or if it has run on its schedule and its name does not suggest a restore.

With --team, a patch that names the workloads of other teams is hidden.
"""


@click.command("fix", cls=options.Command, epilog=_EPILOG)
@click.argument("references", nargs=-1, metavar="[PROBLEM]…")
@click.option(
    "--out",
    type=options.FOLDER,
    help="Write the YAML files, a script for each cluster, and a post-renderer for each Helm release to this new or"
    " empty folder.",
)
@click.option(
    "--suggestions",
    is_flag=True,
    help="Also give the patches of suggestions. --json always has them.",
)
@options.teams
@recorded_run.cluster_option
@click.option(
    "--context",
    default="",
    metavar="NAME",
    help="The kubeconfig context for the commands (default: the run's).",
)
@recorded_run.record_options
@options.as_json
def fix(
    references: tuple[str, ...],
    *,
    out: Path | None,
    suggestions: bool,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    cluster: tuple[str, ...],
    context: str,
    records: tuple[Path, ...],
    exceptions: Path | None,
    as_json: bool,
) -> None:
    """Print the YAML and the kubectl commands that fix the problems of a run. It never contacts a cluster.

    PROBLEM is the id of a problem, a cause or a check (default: every problem that is not accepted).
    Suggestions are left out, unless PROBLEM selects only suggestions, or their check was selected by id. A workload
    gets one patch for all of its problems. An object that Helm, Flux or Argo CD manages gets a Kustomize patch, and
    its command is commented out. Problems that need a decision are listed with their remedies.
    """
    from pytest_k8sha.core import commands
    from pytest_k8sha.core.text import plural
    from pytest_k8sha.results.fixes import fix_output, fix_plan, fix_sources
    from pytest_k8sha.results.problems import problem_lookup, problems
    from pytest_k8sha.results.terminal.overview import Overview

    model, arguments = recorded_run.read(records, exceptions, team, namespace)
    clusters = options.split(cluster)
    recorded_run.check_clusters(clusters, model)

    matches = problem_lookup.select(references, problems(model))
    if clusters:
        matches = [problem for problem in matches if problem.cluster in clusters]
    # An accepted problem is fixed only if the user names its id.
    unaccepted = [
        problem for problem in matches if not problem.accepted or problem.id in references
    ]
    # The keys of the JSON document list both kinds, as they do in the other commands.
    selected = unaccepted
    if not (suggestions or as_json):
        selected = problem_lookup.without_suggestions(unaccepted, references, model)

    plan = fix_plan.plan(selected, model, context)
    if context and len(plan.targets) > 1:
        names = [target.name for target in plan.targets]
        raise UsageError("--context needs one cluster", allowed=names, remedy="add --cluster NAME")

    folders = fix_sources.folders(plan) if out else []
    paths = _write(plan, folders, out) if out else []
    if as_json:
        console.dump(fix_output.as_json(plan, model, paths, folders, out))
        return

    summary = fix_output.summary(plan, accepted=len(matches) - len(unaccepted))
    notes = [summary, *Overview(model, arguments=arguments).caveats()]
    if left_out := len(unaccepted) - len(selected):
        filters = commands.options(cluster=",".join(clusters), context=context)
        command = commands.command("k8sha fix --suggestions {} {}", list(references), filters)
        notes.append(f"{plural(left_out, 'suggestion')} left out: {command.rstrip()}{arguments}")

    if out:
        lines = fix_output.written_lines(plan, paths, folders, out, notes)
    else:
        lines = fix_output.plan_lines(plan, notes)
    for line in lines:
        console.say(line.replace("\n", " "))


def _write(plan: Plan, folders: Sequence[SourceFolder], out: Path) -> list[Path]:
    """Writes the files, and returns those that are not in the folder of a source.

    Raises `UsageError` for a folder with other files, which could be taken for current fixes.
    """
    from pytest_k8sha.core import files
    from pytest_k8sha.results.fixes import fix_plan

    contents = {out / name: text for name, text in fix_plan.files(plan).items()}
    paths = list(contents)
    for folder in folders:
        contents |= {out / folder.path / name: text for name, text in folder.files.items()}

    with write_errors(out, remedy="name another folder with --out"):
        if out.exists() and any(out.iterdir()):
            raise UsageError(
                "the folder is not empty",
                value=str(out),
                remedy="delete it, or name another with --out",
            )

        for path, text in contents.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            files.write(path, text, mode=0o755 if text.startswith("#!") else 0o644)
    return paths
