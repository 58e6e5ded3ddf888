"""Generates docs/options.md from the options of pytest, the providers, the command `k8sha` and two file types."""

from __future__ import annotations

import inspect
from typing import TYPE_CHECKING, Any, Literal, get_args, get_origin

import click

from pytest_k8sha.cli.app import COMMANDS, GROUPS, app
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.spec import ClusterSpec, TenantSpec
from pytest_k8sha.core.settings import ENVIRONMENT
from pytest_k8sha.core.tables import markdown_table
from pytest_k8sha.drills import spec as drill
from pytest_k8sha.experiments.faults import selection
from pytest_k8sha.experiments.faults import spec as experiment
from pytest_k8sha.experiments.faults.network.other_side import OtherSide
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.plugin.options import add_options
from pytest_k8sha.whatif.plugin import hooks as whatif

if TYPE_CHECKING:
    from pydantic import BaseModel
    from pydantic.fields import FieldInfo

EXPERIMENT_PARTS: dict[str, type[BaseModel]] = {
    "Experiment `spec`": experiment.Spec,
    "Experiment `members`": selection.Members,
    "Experiment `nodes`": selection.Nodes,
    "Experiment `pods`": selection.Pods,
    "Experiment `from`": OtherSide,
    "Experiment `calls`": experiment.Calls,
    "Experiment `cluster`": experiment.WholeCluster,
    "Experiment `manifest`": experiment.Manifest,
    "Experiment `measure`": experiment.Measure,
}

DRILL_PARTS: dict[str, type[BaseModel]] = {
    "Drill": drill.DrillSpec,
    "Drill `objectives`": drill.Objectives,
    "Drill `people`": drill.People,
    "Drill `held`": drill.Held,
    "Drill `probe`": drill.Probe,
    "Drill `ledger`": drill.Ledger,
    "Drill `standby`": drill.Standby,
    "Step": drill.DrillStep,
    "Step `experiment` with `lose`": drill.SiteLoss,
    "Step `wait`": drill.Condition,
    "Step `snapshot`": drill.Snapshot,
    "Step `restore`": drill.Restore,
    "Step `recover`": drill.Recover,
    "Step `workflow`": drill.Workflow,
    "Step `manual`": drill.Manual,
    "Step `manual.findings`": drill.RaisedFinding,
}


def page() -> str:
    """Returns the text of the page."""
    environment = [[f"`{name}`", text] for name, text in ENVIRONMENT.items()]
    lines = [
        "# Options and commands",
        "",
        "Generated from the code by `ci/docs`.",
        "",
        "## pytest",
        "",
        *pytest_options(),
        "",
        "## Clusters",
        "",
        (
            "`--k8sha-cluster NAME=PROVIDER[:ARGUMENT][,key=value…]`, or the same keys in a fleet file "
            "(`k8sha schema fleet`)."
        ),
        "",
        *provider_keys(),
        "## Tenants",
        "",
        (
            "Set these keys under `tenants` of a cluster in a fleet file, or use `tenants=MODEL[:ARGUMENT]`. See "
            "[tenancy models](tenancy-models.md)."
        ),
        "",
        *tenant_keys(),
        "## Environment variables",
        "",
        *markdown_table(["variable", "meaning"], environment),
        "",
        "## The command `k8sha`",
        "",
        *command_options(),
        "## Experiment files",
        "",
        "The keys of an [experiment](fault-injection.md#experiments), as in `k8sha schema experiment`.",
        "Each duration needs a unit, also in a drill, and each percentage needs a `%`.",
        "",
        *file_keys(EXPERIMENT_PARTS),
        *experiment_actions(),
        "## Drill files",
        "",
        "The keys of a [drill](drills.md), as in `k8sha schema drill`.",
        "",
        *file_keys(DRILL_PARTS),
    ]
    return "\n".join(lines).rstrip() + "\n"


def pytest_options() -> list[str]:
    """The plugin's options and ini settings, as pytest's parser holds them."""

    class Parser:
        def __init__(self) -> None:
            self.rows: list[list[str]] = []
            self.settings: list[list[str]] = []

        def getgroup(self, *_: Any, **__: Any) -> Parser:
            return self

        def addoption(self, name: str, **given: Any) -> None:
            value = given.get("metavar") or "|".join(given.get("choices") or ())
            usage = f"{name} {value}".strip()
            # The site shows the backslash of an escaped bar between backticks.
            shown = f"<code>{usage.replace('|', '&#124;')}</code>" if "|" in usage else f"`{usage}`"
            description = given["help"].replace("%%", "%")  # escaped for argparse
            self.rows.append([shown, description])

        def addini(self, name: str, text: str, **given: Any) -> None:
            default = f" (default: `{given['default']}`)" if given.get("default") else ""
            self.settings.append([f"`{name}`", text + default])

    parser = Parser()
    add_options(parser)  # type: ignore[arg-type]
    whatif.pytest_addoption(parser)  # type: ignore[arg-type]
    return [
        *markdown_table(["option", "meaning"], parser.rows),
        "",
        "In `pytest.ini` or `pyproject.toml`:",
        "",
        *markdown_table(["setting", "meaning"], parser.settings),
    ]


def command_options() -> list[str]:
    """The command's own help, one section a subcommand."""
    overview = []
    for heading, rows in GROUPS.items():
        for index, name in enumerate(", ".join(rows).split(", ")):
            purpose = "" if index else heading
            overview.append([purpose, f"[`{name}`](#k8sha-{name})", COMMANDS[name][1]])

    lines = markdown_table(["purpose", "command", "what it does"], overview)
    lines.append("")

    def section(command: click.Command, path: str, parent: click.Context | None) -> None:
        settings = {**command.context_settings, "max_content_width": 100, "terminal_width": 100}
        context = click.Context(command, info_name=path.split()[-1], parent=parent, **settings)
        if parent:
            level = "#" * (len(path.split()) + 1)
            lines.extend(
                [f"{level} `{path}`", "", "```text", command.get_help(context).rstrip(), "```", ""]
            )
        if isinstance(command, click.Group):
            for name in command.list_commands(context):
                found = command.get_command(context, name)
                assert found  # noqa: S101
                section(found, f"{path} {name}", context)

    section(app, "k8sha", None)
    return lines


def provider_keys() -> list[str]:
    """The keys of each provider, from its pydantic model."""
    registry = Registry()
    return keys(
        [
            ("every provider", ClusterSpec),
            *((f"`{n}`", registry.get(n).options) for n in registry.names),
        ]
    )


def tenant_keys() -> list[str]:
    """The keys of a tenant, and those of each tenancy model."""
    models = Models()
    own = [(f"`{name}`", models.get(name).options) for name in models.names]
    return keys(
        [
            ("every model", TenantSpec),
            *((title, model) for title, model in own if model.model_fields),
        ]
    )


def keys(models: list[tuple[str, Any]]) -> list[str]:
    """A table of the fields of each pydantic model."""
    lines: list[str] = []
    for title, model in models:
        rows = []
        for name, field in model.model_fields.items():
            default = "" if field.is_required() else field.get_default(call_default_factory=True)
            shown = "" if default is None or default == [] else f"`{default}`"
            rows.append([f"`{name}`", shown, field.description or ""])

        lines += [f"### {title}", "", *markdown_table(["key", "default", "meaning"], rows), ""]
    return lines


def experiment_actions() -> list[str]:
    """A table of the actions of each block that selects targets."""
    rows = []
    for block, actions in experiment.ACTIONS.items():
        rows += [[f"`{block}`", f"`{action}`", effect] for action, effect in actions.items()]

    return ["### Experiment actions", "", *markdown_table(["block", "action", "effect"], rows), ""]


def file_keys(parts: dict[str, type[BaseModel]]) -> list[str]:
    """A section for each part of a file, with its docstring and its keys as users write them."""
    lines: list[str] = []
    for title, model in parts.items():
        rows = []
        for name, field in model.model_fields.items():
            key = field.alias or name
            rows.append([f"`{key}`", _written_default(model, name), _meaning(field)])

        table = markdown_table(["key", "default", "meaning"], rows)
        lines += [f"### {title}", "", inspect.getdoc(model) or "", "", *table, ""]
    return lines


def _written_default(model: type[BaseModel], name: str) -> str:
    """The default of a field as it is written in a file, where a duration has a unit."""
    if model.model_fields[name].is_required():
        return "required"

    default = model.model_fields[name].default
    if not default or not isinstance(default, str | int | float):
        return ""

    written = model.model_construct().model_dump(mode="json", include={name})
    return f"`{written[name]}`"


def _meaning(field: FieldInfo) -> str:
    """The description of a field, and its values if it allows only a few."""
    parts = [field.description] if field.description else []

    for annotation in (field.annotation, *get_args(field.annotation)):
        if get_origin(annotation) is Literal:
            values = ", ".join(f"`{value}`" for value in get_args(annotation))
            parts.append(f"accepts {values}")
    return "; ".join(parts)
