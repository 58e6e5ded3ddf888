"""Options that several commands share."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from contextlib import nullcontext
from functools import wraps
from pathlib import Path
from typing import Any, cast

import click

from pytest_k8sha.cli.app import DEBUG, JSON
from pytest_k8sha.core.durations import DAY, seconds_or_number
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.runs.inputs import EXCEPTIONS, OUT

FAIL_ON = ("new", "problems", "critical", "high", "any")

PATH = click.Path(path_type=Path)
FILE = click.Path(path_type=Path, dir_okay=False)
FOLDER = click.Path(path_type=Path, file_okay=False)
EXISTING_PATH = click.Path(path_type=Path, exists=True)
EXISTING_FILE = click.Path(path_type=Path, exists=True, dir_okay=False)
EXISTING_FOLDER = click.Path(path_type=Path, exists=True, file_okay=False)

type Decorator = Callable[[Callable[..., Any]], Callable[..., Any]]


class Command(click.Command):
    """A command with ``--debug``, which prints the traceback of an error."""

    def __init__(self, *args: Any, **settings: Any) -> None:
        super().__init__(*args, **settings)
        debug = click.Option(
            ["--debug"],
            is_flag=True,
            expose_value=False,
            is_eager=True,
            callback=_remember(DEBUG),
            help="Show the traceback of an error.",
        )
        self.params.append(debug)


class Group(click.Group):
    command_class = Command


class Duration(click.types.FloatParamType):
    """A number of seconds, or a duration with a unit."""

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        number: Any = seconds_or_number(value) if isinstance(value, str) else value
        seconds: float = super().convert(number, param, ctx)
        return seconds


class Seconds(click.FloatRange):
    """A timeout above 0 and up to a day, in seconds or with a unit. Rejects ``nan``, which passes any range."""

    def __init__(self) -> None:
        super().__init__(min=0, min_open=True)

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        number = Duration().convert(value, param, ctx)
        seconds: float = super().convert(number, param, ctx)
        problem = f"{value} is not a number of seconds up to a day (86400)."
        if seconds <= DAY:
            return seconds
        return self.fail(problem, param, ctx)


def _remember(key: str) -> Callable[[click.Context, click.Parameter, bool], bool]:
    """Returns a callback that stores a flag in ``ctx.meta``, which all commands of one invocation share."""

    def callback(ctx: click.Context, _: click.Parameter, value: bool) -> bool:  # noqa: FBT001 - click's signature
        ctx.meta[key] = bool(value) or bool(ctx.meta.get(key))
        return value

    return callback


def repeatable(*flags: str, help: str, **settings: Any) -> Decorator:  # noqa: A002 - as in click
    """Returns an option that can be given several times, and whose help says so."""
    return click.option(*flags, multiple=True, help=f"{help} Repeatable.", **settings)


def together(*options: Decorator) -> Decorator:
    """Returns one decorator for several options."""

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        for option in reversed(options):
            function = option(function)
        return function

    return decorate


def names(_ctx: click.Context, _param: click.Parameter, values: tuple[str, ...]) -> tuple[str, ...]:
    """Splits the comma-separated values of an option, and rejects an empty one."""
    # An unset variable in `--team "$TEAM"` must not select every team.
    if any(not split([value]) for value in values):
        raise click.BadParameter("the value is empty")
    return tuple(split(values))


def _label_keys(
    ctx: click.Context, param: click.Parameter, values: tuple[str, ...]
) -> tuple[str, ...]:
    from pytest_k8sha.core.model import LABEL_KEY

    keys = names(ctx, param, values)
    for key in keys:
        if not LABEL_KEY.fullmatch(key):
            raise click.BadParameter(f"{key!r} is not a label key, such as example.com/team")
    return keys


def _registries(
    ctx: click.Context, param: click.Parameter, values: tuple[str, ...]
) -> tuple[str, ...]:
    from pytest_k8sha.core.network.registry_hosts import registries

    return registries(names(ctx, param, values))


as_json = click.option(
    "--json",
    "as_json",
    is_flag=True,
    is_eager=True,
    callback=_remember(JSON),
    help="Print JSON, and nothing else, to the standard output.",
)
contexts = together(
    repeatable("--context", "contexts", metavar="NAME", help="A context of the kubeconfig."),
    click.option(
        "--kubeconfig",
        type=EXISTING_FILE,
        help="The kubeconfig (default: KUBECONFIG, then ~/.kube/config).",
    ),
)
clusters = together(
    repeatable(
        "--cluster",
        metavar="NAME=PROVIDER[:ARGUMENT][,key=value…]",
        help="A cluster of the fleet, such as east=local,members=3 or prod=context:prod-eu.",
    ),
    click.option("--fleet", type=FILE, help="A fleet file (its schema: `k8sha schema fleet`)."),
)
standby = repeatable(
    "--standby",
    metavar="NAME[=PRIMARY]",
    help="This cluster takes over the workloads of the other one if that is lost.",
)
check_registry = repeatable(
    "--check-registry",
    metavar="HOST",
    callback=_registries,
    help="Ask this registry whether the running images still exist; `all` asks every registry.",
)
teams = together(
    repeatable(
        "--team",
        metavar="NAME[,NAME]",
        callback=names,
        help="Only what this team owns, and what affects the whole cluster.",
    ),
    repeatable(
        "--namespace",
        metavar="NAME[,NAME]",
        callback=names,
        help="Only this namespace, and what affects the whole cluster.",
    ),
)
team_label = repeatable(
    "--team-label",
    metavar="KEY[,KEY]",
    callback=_label_keys,
    help="The label that names the team of an object or namespace (default: team, owner or similar).",
)
exceptions = click.option(
    "--exceptions",
    type=FILE,
    help=f"The file of accepted findings (default: {EXCEPTIONS}, if it exists; see `k8sha accept`).",
)
exports = together(
    click.option("--sarif", type=FILE, help="Write the findings to this file as SARIF 2.1.0."),
    click.option("--junit", type=FILE, help="Write the results to this file as JUnit XML."),
    click.option("--openreports", type=FILE, help="Write the results to this file as OpenReports."),
    click.option("--dot", type=FILE, help="Write the dependency map to this file for Graphviz."),
)
details = click.option(
    "--details", is_flag=True, help="Print the result in full, instead of on one screen."
)
results = together(
    click.option(
        "--out",
        type=FOLDER,
        default=OUT,
        show_default=True,
        help="The folder for the record and the report.",
    ),
    click.option(
        "--compare",
        type=PATH,
        metavar="EARLIER",
        help="The record of an earlier run, or its folder, to compare with in the report.",
    ),
    exceptions,
    exports,
    click.option(
        "--fail-on",
        type=click.Choice(FAIL_ON),
        default="any",
        show_default=True,
        help="What causes exit code 1: findings that are not in the earlier record, problems but not suggestions,"
        " findings of a severity, or any. Without --compare, the earlier record is the last complete one in the"
        " --out folder.",
    ),
    click.option(
        "-v", "--verbose", is_flag=True, help="Show each failure in pytest's own output as well."
    ),
    details,
    as_json,
)
"""The options for the report, the exports, the exit code and the output of a run."""


def api_only[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--api-only``, which applies until the command ends, also to the pytest that it starts."""

    @wraps(function)
    def command(*args: Any, **kwargs: Any) -> Any:
        from pytest_k8sha.core.network.api_only import VARIABLE, enforced

        is_requested = kwargs.pop("api_only", False) or os.environ.get(VARIABLE)
        with enforced() if is_requested else nullcontext():
            return function(*args, **kwargs)

    return click.option(
        "--api-only",
        is_flag=True,
        help="Connect to nothing but the Kubernetes API, and download nothing. What needs more does not pass.",
    )(cast("F", command))


def skip(note: str = "") -> Decorator:
    """Returns ``--skip``. ``note`` is a sentence for its help."""
    return repeatable("--skip", metavar="ID[,ID]", help=f"A check to skip. {note}".rstrip())


def split(values: Iterable[str]) -> list[str]:
    """Returns the values of a repeatable option that takes comma-separated lists."""
    return [part.strip() for value in values for part in value.split(",") if part.strip()]


def suites(values: Iterable[str]) -> list[str]:
    """Returns the bundled suites that ``--suite`` names, or all of them. Raises `UsageError`."""
    from pytest_k8sha.core.catalogue.declaration import SUITES

    chosen = split(values)
    for name in chosen:
        if name not in SUITES.values():
            raise UsageError("unknown suite", value=name, allowed=SUITES.values())
    return chosen or list(SUITES.values())
