"""``k8sha fix``: prints the patches for the problems of a run, or writes them to a folder."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.errors import UsageError, write_errors

if TYPE_CHECKING:
    from pytest_k8sha.results.fixes.fix_plan import FixStep, Plan
    from pytest_k8sha.results.fixes.fix_sources import SourceFolder
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem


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


@click.command("fix", epilog=_EPILOG)
@click.argument("references", nargs=-1, metavar="[PROBLEM]…")
@click.option(
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    help="Write the YAML files, a script for each cluster, and a post-renderer for each Helm release to this new or"
    " empty folder.",
)
@click.option(
    "--suggestions",
    is_flag=True,
    help="Also give the patches of suggestions. --json always has them.",
)
@options.teams
@click.option(
    "--cluster",
    multiple=True,
    metavar="NAME[,NAME]",
    help="Only this cluster of the run. Repeatable.",
)
@click.option(
    "--context",
    default="",
    metavar="NAME",
    help="The kubeconfig context for the commands (default: the run's).",
)
@recorded_run.record_options
@options.as_json
@options.debug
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
    from pytest_k8sha.results.fixes import fix_plan, fix_sources

    model, arguments = recorded_run.read(records, exceptions, team, namespace)
    clusters = options.split(cluster)
    recorded_run.check_clusters(clusters, model)

    matches = _select(references, model)
    if clusters:
        matches = [problem for problem in matches if problem.cluster in clusters]
    # An accepted problem is fixed only if the user names its id.
    unaccepted = [
        problem for problem in matches if not problem.accepted or problem.id in references
    ]
    # The keys of the JSON document list both kinds, as they do in the other commands.
    selected = unaccepted
    if not (suggestions or as_json):
        selected = _without_suggestions(unaccepted, references, model)

    plan = fix_plan.plan(selected, model, context)
    if context and len(plan.targets) > 1:
        names = [target.name for target in plan.targets]
        raise UsageError("--context needs one cluster", allowed=names, remedy="add --cluster NAME")

    folders = fix_sources.folders(plan) if out else []
    paths = _write(plan, folders, out) if out else []
    if as_json:
        _dump(plan, model, paths, [_folder_as_json(folder, out) for folder in folders if out])
        return

    summary = _summary(plan, accepted=len(matches) - len(unaccepted))
    notes = [summary, *recorded_run.caveats(model, arguments)]
    if left_out := len(unaccepted) - len(selected):
        filters = commands.options(cluster=",".join(clusters), context=context)
        command = commands.command("k8sha fix --suggestions {} {}", list(references), filters)
        notes.append(f"{plural(left_out, 'suggestion')} left out: {command.rstrip()}{arguments}")

    lines = _written_lines(plan, paths, folders, out, notes) if out else _plan_lines(plan, notes)
    for line in lines:
        console.say(line.replace("\n", " "))


def _select(references: Sequence[str], model: ReportModel) -> list[Problem]:
    """Returns the problems that the references name, or all, most urgent first. Raises `UsageError`."""
    from pytest_k8sha.results.problems import problem_lookup, problems

    everything = problems(model)
    ids: set[str] = set()
    for reference in references:
        matches = problem_lookup.matching(reference, everything)
        if not matches:
            raise problem_lookup.unknown(reference, everything, kind="the run has no such problem")
        ids.update(problem.id for problem in matches)

    selected = []
    for problem in everything:
        if not references or problem.id in ids:
            selected.append(problem)
        else:
            selected += [part for part in problem.parts if part.id in ids]
    return selected


def _without_suggestions(
    problems: Sequence[Problem], references: Sequence[str], model: ReportModel
) -> list[Problem]:
    """Leaves out the suggestions that the user has not asked for.

    A check, whether it is a reference or was run by id, asks for all of its suggestions. A cause asks for them only if
    it has no problem, because the entry of its problems has the name of the cause.
    """
    from pytest_k8sha.results.problems import problem_lookup

    checks = problem_lookup.requested_checks(model) | {name.upper() for name in references}
    wanted = {p.id for p in problems if problem_lookup.is_listed(p, checks)}
    for reference in references:
        matches = problem_lookup.matching(reference, problems)
        if all(problem.suggestion for problem in matches):
            wanted.update(problem.id for problem in matches)

    return [problem for problem in problems if problem.id in wanted]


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


def _summary(plan: Plan, accepted: int) -> str:
    """Returns the closing line, which counts the fixes and the problems without one."""
    from pytest_k8sha.core.text import plural

    counts = [plural(len(plan.steps), "fix", "fixes"), f"{len(plan.decisions):,} without a patch"]
    if accepted:
        counts.append(f"{accepted:,} accepted and left out")
    return f"{', '.join(counts)}. Nothing was changed on a cluster."


def _written_lines(
    plan: Plan, paths: Sequence[Path], folders: Sequence[SourceFolder], out: Path, notes: list[str]
) -> Iterator[str]:
    """Yields the output with ``--out``, where the files have the patches."""
    for step in plan.steps:
        for warning in step.warnings:
            yield f"warning: step {step.number}: {warning}"

    for path in paths:
        yield f"wrote {path}"

    for folder in folders:
        yield f"wrote {out / folder.path}/ with the patches for {folder.source}: {', '.join(folder.files)}"
        for number in folder.left_out:
            yield f"warning: it lacks step {number}: apply the others, then run the checks again"
    yield from notes


def _plan_lines(plan: Plan, notes: list[str]) -> Iterator[str]:
    """Yields the output without ``--out``: the patches, the problems without one, and the notes as comments."""
    from pytest_k8sha.results.fixes import fix_plan

    for step in plan.steps:
        yield from fix_plan.step_lines(step)
        yield ""

    yield from fix_plan.decision_lines(plan.decisions)
    if plan.decisions:
        yield ""

    if any(change.patch_field for step in plan.steps for change in step.changes):
        yield "# With --out, each Helm release, Flux object or Argo CD Application gets one folder with its patches."

    for note in notes:
        yield f"# {note}"


def _dump(
    plan: Plan, model: ReportModel, paths: Sequence[Path], folders: list[dict[str, Any]]
) -> None:
    """Prints the plan as JSON."""
    from pytest_k8sha.results.formats.json_export import problems_as_json

    steps = [_step_as_json(step) for step in plan.steps]
    decisions = problems_as_json(plan.decisions, model)["problems"]
    console.dump({"fixes": steps, "decisions": decisions, "files": paths, "folders": folders})


def _folder_as_json(folder: SourceFolder, out: Path) -> dict[str, Any]:
    return {
        "source": folder.source,
        "cluster": folder.target.name,
        "path": out / folder.path,
        "files": list(folder.files),
        "steps_left_out": folder.left_out,
    }


def _step_as_json(step: FixStep) -> dict[str, Any]:
    from pytest_k8sha.results.fixes import fix_text

    partial = [problem.id for problem in step.problems if fix_text.unresolved(problem)]
    rehearsals = {problem.id: str(problem.rehearsal.verdict) for problem in step.problems}
    changes = [{**vars(change), "command": step.target.command(change)} for change in step.changes]
    return {
        "problem": step.problem.id,
        "problems": [problem.id for problem in step.problems],
        "suggestions": [problem.id for problem in step.problems if problem.suggestion],
        "partial": partial,
        "rehearsals": rehearsals,
        "title": step.problem.title,
        "cluster": step.target.name,
        "context": step.target.context,
        "summary": step.summary,
        "warnings": step.warnings,
        "changes": changes,
    }
