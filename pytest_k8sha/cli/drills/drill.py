"""``k8sha drill``: check, run and write drills, and answer their questions."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.drills.drill_new import new
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated, UsageError
from pytest_k8sha.core.exit_codes import INTERRUPTED
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.text import one_line
from pytest_k8sha.runs.inputs import read_fleet

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.drills.drill import Drill
    from pytest_k8sha.drills.spec import DrillStep, Location


@click.group("drill", cls=options.Group, commands=[new])
def drill() -> None:
    """Check and run disaster drills (*.drill.yaml)."""


def _load(file: Path, cluster: tuple[str, ...], fleet: Path | None) -> Drill:
    """Loads a drill from a file or by its bundled name. The clusters of the options replace those of the drill."""
    from pytest_k8sha.drills import files

    if not file.exists():
        examples = {
            path.name.partition(".")[0]: path
            for path in bundled("fixtures", "drills").glob("*.drill.yaml")
        }
        if str(file) not in examples:
            raise UsageError(
                "neither a file nor a bundled drill", value=str(file), allowed=examples
            )
        file = examples[str(file)]

    spec = None
    if cluster or fleet:
        spec = read_fleet(cluster, fleet and fleet.absolute())

    loaded = files.load(file, spec.clusters if spec else None)
    loaded.fleet_override = fleet
    return loaded


@drill.command("check")
@click.argument("file", type=options.FILE)
@options.clusters
@options.as_json
def check(file: Path, cluster: tuple[str, ...], fleet: Path | None, *, as_json: bool) -> None:
    """Validate a drill, and show its duration and its targets. Nothing is changed.

    FILE is a path or the name of a bundled drill. On existing clusters, the preflight of each experiment lists the
    pods, nodes or members that it would affect, unless it selects pods by their role in a database. Exit code 2 when
    the drill is invalid or a preflight fails.
    """
    from datetime import timedelta

    from pytest_k8sha.drills import inputs
    from pytest_k8sha.drills.spec import step_id, walk

    loaded = _load(file, cluster, fleet)
    targets = _preflight(loaded)
    rows = []
    for location, step in walk(loaded.spec):
        action = targets.get(location) or _action(loaded, location, step)
        cluster_name = loaded.planned_step(location, step).cluster
        rows.append([step_id(location), step.name, step.kind, cluster_name, action])

    planned = loaded.duration(longest=False)
    longest = loaded.duration(longest=True)
    if as_json:
        actions = {id_: action for id_, *_, action in rows}
        console.dump(
            {
                "plan": loaded.plan(inputs.collect(loaded)).model_dump(),
                "actions": actions,
                "planned": planned,
                "longest": longest,
            }
        )
        return

    console.say(one_line(f"{loaded.name}: {loaded.spec.scenario}"))
    console.say(f"objectives: {', '.join(map(str, loaded.objectives.values())) or 'none'}")
    console.say(f"abort: {loaded.abort or 'no condition'}")
    for name, order in loaded.clusters.items():
        provider = ":".join(filter(None, (order.provider, order.argument)))
        console.say(f"cluster {name}: {provider}, impact ceiling {loaded.ceiling(name)}")

    console.table(
        ["step", "name", "kind", "cluster", "target or action"],
        (list(map(one_line, row)) for row in rows),
    )
    planned_time = timedelta(seconds=round(planned))
    longest_time = timedelta(seconds=round(longest))
    console.say(
        f"duration: {planned_time} by targets, holds and waits; {longest_time} if every step reaches its timeout"
    )
    console.say("the drill is valid; nothing was changed")


_NOT_THE_FAULT = {
    "action",
    "hold",
    "blastRadius",
    "seed",
    "accept",
    "proveWithin",
    "recoverWithin",
    "steadyState",
}
"""The keys of an experiment that its title has, or that say how it is run. Any other changes what it does."""


def _action(loaded: Drill, location: Location, step: DrillStep) -> str:
    """Describes in one line what a step does."""
    import yaml

    from pytest_k8sha.drills import command_masks

    value: Any = step.model_dump(mode="json", by_alias=True, exclude_defaults=True)[step.kind]
    order = loaded.experiments.get(location)
    if order:
        fields = order.spec.model_dump(mode="json", by_alias=True, exclude_defaults=True)
        selection = fields.pop(order.spec.block)
        value = {order.title: selection.get("object", {}).get("spec", selection) or "all"}
        value |= {key: setting for key, setting in fields.items() if key not in _NOT_THE_FAULT}
    elif step.apply:
        value = [f"{obj['kind']}/{obj['metadata']['name']}" for obj in loaded.manifests[location]]
    elif step.command:
        value = " ".join(command_masks.masked(step.command))
    elif step.parallel:
        return ""

    if isinstance(value, str):
        return value

    text = yaml.safe_dump(
        value, default_flow_style=True, allow_unicode=True, sort_keys=False, width=10**6
    )
    return text.strip()[1:-1]  # without the outer braces or brackets


@contextmanager
def _existing_clusters(loaded: Drill) -> Iterator[dict[str, ConnectedCluster]]:
    """Yields the clusters of the drill that run already, and that it would use as they are."""
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters.spec import FleetSpec

    provisioner = existing_clusters.provisioner(console.note)
    clusters: dict[str, ConnectedCluster] = {}
    with ExitStack() as stack:
        for name, order in loaded.clusters.items():
            cluster = stack.enter_context(existing_clusters.find(name, order))
            spec = FleetSpec(clusters={name: order})
            if cluster and provisioner.alive(cluster.state) and not provisioner.unlike(spec):
                # For the preflight; the guard still allows only reads.
                cluster.ceiling = loaded.ceiling(name)
                cluster.client.get("/version")
                clusters[name] = cluster
        yield clusters


def _preflight(loaded: Drill) -> dict[Location, str]:
    """Returns the targets of the experiments on existing clusters. Raises `UsageError` with all preflight failures."""
    from pytest_k8sha.drills.spec import step_id, walk
    from pytest_k8sha.experiments.faults.engines.registry import engine_for
    from pytest_k8sha.experiments.faults.experiment import Experiment

    targets = {}
    refusals = []
    is_changed = False
    with _existing_clusters(loaded) as clusters:
        for location, step in walk(loaded.spec):
            experiment = loaded.experiments.get(location)
            name = loaded.cluster_name(step.cluster)
            other_side = experiment.spec.other_side if experiment else None
            involved = {name, (other_side and other_side.cluster) or name}

            # Only a command in a pod tells the leader of a database, and the guard allows none.
            pods = experiment.spec.pods if experiment else None
            selects_by_role = pods is not None and pods.which != "any"
            try:
                if experiment and involved <= clusters.keys() and not selects_by_role:
                    engine = engine_for(clusters[name], experiment, clusters=clusters)
                    plan = Experiment(clusters[name], experiment, engine).preflight()
                    summary = f"{experiment.title}: {plan.names}"
                    targets[location] = "; ".join([summary, *plan.notes.values()])
            except (UsageError, NotEvaluated) as error:
                # Once the drill has changed the cluster, a target that is missing now may exist. That is no error.
                targets[location] = f"refused unless earlier steps change the cluster: {error}"
                if not (is_changed or loaded.clusters[name].apply):
                    refusals.append(f"{loaded.path}: step {step_id(location)}: {error}")

            can_change_cluster = step.kind in {"apply", "restore", "command", "switch"}
            if location[0] != "steady_state" and can_change_cluster:
                is_changed = True

    if refusals:
        raise UsageError("\n".join(refusals))
    return targets


@drill.command("run")
@click.argument("file", type=options.FILE)
@options.clusters
@click.option(
    "--out",
    type=options.FOLDER,
    default="k8sha-out",
    show_default=True,
    help="Each run gets a folder in OUT/drills, with its record and report.",
)
@click.option(
    "--resume",
    is_flag=True,
    help="Roll back the killed run of this drill, and continue its record.",
)
@options.as_json
def run(
    file: Path,
    cluster: tuple[str, ...],
    fleet: Path | None,
    out: Path,
    *,
    resume: bool,
    as_json: bool,
) -> None:
    """Run a drill, with a live view on a terminal. Ctrl-C aborts it and rolls it back.

    FILE is a path or the name of a bundled drill, such as lost-node. --cluster and --fleet replace the drill's clusters
    of the same names. Exit code: 0 passed, 1 failed or inconclusive, 2 invalid input, 3 environment, 130 interrupted.
    """
    from pytest_k8sha.cli.drills.drill_view import View
    from pytest_k8sha.core.model import Verdict
    from pytest_k8sha.drills.checkpoint import Checkpoint
    from pytest_k8sha.drills.terminal import result_lines

    loaded = _load(file, cluster, fleet)
    if not Checkpoint.of(loaded.path):  # otherwise a killed run's faults are still in place
        _preflight(loaded)

    with View(loaded, out) as runner:
        result = runner.run(resume=resume)

    folder = result.records[0].path.parent
    if as_json:
        objectives = {name: objective.model_dump() for name, objective in result.objectives.items()}
        console.dump(
            {
                "drill": result.id,
                "folder": folder,
                **result.end.model_dump(),
                "objectives": objectives,
            }
        )
    else:
        console.say_all(result_lines(loaded, result, folder))

    code = int(result.verdict is not Verdict.PASSED)
    if isinstance(runner.error, K8shaError) and not isinstance(runner.error, Inconclusive):
        code = runner.error.exit_code

    if code and runner.interrupted.is_set():
        code = INTERRUPTED
    sys.exit(code)


@drill.command("answer")
@click.argument("text", required=False)
@click.option("--name", default="", help="The person who answers.")
@click.option(
    "--step", default="", metavar="[DRILL/]ID", help="The step, if several questions are open."
)
@options.repeatable(
    "--finding",
    "findings",
    nargs=3,
    metavar="TEXT OWNER DUE",
    help="Something that must change, who is responsible, and by when (YYYY-MM-DD).",
)
def answer(
    text: str | None, name: str, step: str, findings: tuple[tuple[str, str, str], ...] = ()
) -> None:
    """Answer a manual step of a drill that runs on this machine.

    Without TEXT, the findings are the answer. Without either, list the open questions.
    """
    from pytest_k8sha.drills.checkpoint import Checkpoint, parse_finding

    raised = [parse_finding(*finding) for finding in findings]
    if text is None and raised:
        text = "; ".join(finding.text for finding in raised)

    questions = {}
    for checkpoint in Checkpoint.all():
        if checkpoint.is_running:
            for question in checkpoint.questions():
                questions[f"{checkpoint.name}/{question.step}"] = checkpoint, question

    if text is None:
        lines = [f"{key}: {question.text}" for key, (_, question) in questions.items()]
        console.say("\n".join(lines) or "no question is open")
        return
    if not questions:
        raise UsageError("no question is open")
    if not name.strip():
        raise UsageError(
            "an answer needs the name of the person who gives it", remedy="add --name NAME"
        )

    matches = []
    for key, (checkpoint, question) in questions.items():
        if step in {"", key, question.step}:
            matches.append((checkpoint, question))

    if len(matches) != 1:
        raise UsageError(
            "--step must name one open question", value=step or None, allowed=questions
        )

    checkpoint, question = matches[0]
    checkpoint.answer(question, text, name, raised)
    console.say(f"answered: {question.text}")
