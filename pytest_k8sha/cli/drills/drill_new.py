"""``k8sha drill new``: generates a first drill from a few answers and the bundled drill of the scenario."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands, durations
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.settings import bundled

SCENARIOS = (
    "lost-pod",
    "lost-node",
    "lost-zone",
    "lost-etcd-member",
    "lost-quorum",
    "namespace-restore",
    "tabletop",
)


def _rto_or_bia(_: click.Context, __: click.Parameter, value: str) -> str:
    """Validates ``--rto``, which takes a duration or a file."""
    if not durations.seconds(value) and not Path(value).is_file():
        raise click.BadParameter(
            f"{value!r} is neither a duration with a unit, such as 90s or 5m, nor a file"
        )
    return value


def _approver(ctx: click.Context, _: click.Parameter, value: str) -> str:
    """Rejects an approver who is the operator, whatever the case and the spacing of the name."""
    if value.casefold().split() == ctx.params.get("operator", "").casefold().split():
        raise click.BadParameter("the approver must be a different person from the operator")
    return value


def _ask_for_witness(operator: str, approver: str) -> str:
    """Asks for the witness, who is optional. A script that gives only the required answers gets none."""
    from pytest_k8sha.drills.continuity.drill_record import same_person

    source = click.get_current_context().get_parameter_source("approver")
    if source is not click.core.ParameterSource.PROMPT:
        return ""

    def validate(name: str) -> str:
        if same_person(name, operator) or same_person(name, approver):
            raise click.BadParameter("the witness must be neither the operator nor the approver")
        return name

    question = "Who witnesses it (empty: nobody)"
    try:
        return str(click.prompt(question, default="", show_default=False, value_proc=validate))
    except click.Abort:
        if sys.stdin.isatty():
            raise
        return ""  # the piped answers have ended


@click.command("new", cls=options.Command)
@click.argument("file", required=False, type=options.FILE)
@click.option(
    "--scenario",
    prompt="What happens",
    type=click.Choice(SCENARIOS),
    default="lost-pod",
    help="The scenario.",
)
@click.option(
    "--service", prompt="Which business service is it about", help="The business service."
)
@click.option(
    "--rto",
    prompt="How soon must it recover (a duration, or a BIA file)",
    default="2m",
    callback=_rto_or_bia,
    help="The recovery time objective, or a BIA file.",
)
@click.option("--operator", prompt="Who runs the drill", help="The person who runs the drill.")
@click.option(
    "--approver", prompt="Who approves it", callback=_approver, help="The person who approves it."
)
@click.option(
    "--witness", help="The person who observes it. With --approver, the default is nobody."
)
@click.option(
    "--improvements",
    type=options.FILE,
    help="The file to which findings are added. Default: improvements.yaml next to the BIA, or in this folder.",
)
def new(
    file: Path | None,
    scenario: str,
    service: str,
    rto: str,
    operator: str,
    approver: str,
    witness: str | None = None,
    improvements: Path | None = None,
) -> None:
    """Ask six questions and write a drill that runs unchanged on local clusters.

    FILE is drills/SCENARIO.drill.yaml by default. Each option replaces its question.
    """
    import os
    import shutil

    from ruamel.yaml import YAML
    from ruamel.yaml.scalarstring import DoubleQuotedScalarString as Quoted

    from pytest_k8sha.core import files as _files
    from pytest_k8sha.drills import files

    file = file or Path("drills", f"{scenario}.drill.yaml")
    if file.exists():
        raise UsageError(
            "the file exists", value=str(file), remedy="name another one: k8sha drill new FILE"
        )

    yaml = YAML()
    template = bundled("fixtures", "drills", f"{scenario}.drill.yaml").read_text(encoding="utf-8")
    yaml.width = 1000
    yaml.preserve_quotes = True
    document = yaml.load(template)
    document["service"] = Quoted(service)
    document["people"] = {"operator": Quoted(operator), "approver": Quoted(approver)}

    if witness is None:
        witness = _ask_for_witness(operator, approver)
    if witness.strip():
        document["people"]["witness"] = Quoted(witness)

    plan_folder = Path() if durations.seconds(rto) else Path(rto).parent
    improvements = improvements or plan_folder / "improvements.yaml"
    document["improvements"] = os.path.relpath(improvements, file.parent)

    objectives = document.get("objectives", {})
    if durations.seconds(rto):
        objectives["rto"] = rto
    else:
        document.insert(
            list(document).index("service") + 1, "bia", os.path.relpath(rto, file.parent)
        )
        objectives.pop("rto", None)
        if objectives.pop("rpo", None) is None:
            objectives["rpo"] = "excluded"

    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        if "shop.yaml" in template and not file.with_name("shop.yaml").exists():
            shutil.copyfile(bundled("fixtures", "drills", "shop.yaml"), file.with_name("shop.yaml"))
        # Loading the draft validates it before it becomes the file.
        with _files.replacing(file, mode=0o644) as draft:
            yaml.dump(document, draft)
            files.load(file, copy_of_file=draft)
    except OSError as error:
        raise EnvironmentFailure(f"{file} cannot be written: {error.strerror}") from error

    check, run = (commands.command("k8sha drill {} {}", verb, file) for verb in ("check", "run"))
    console.say(
        f"wrote {file}\nits findings will be added to {improvements}\nnext: {check}\nthen: {run}"
    )
    if "clusters" in document:
        console.say(
            "It rehearses on local clusters. To drill your service, change `clusters`, `probe` and the targets."
        )
