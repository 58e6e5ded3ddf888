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


def debug[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--debug``, which prints the traceback of an error."""
    return click.option(
        "--debug",
        is_flag=True,
        expose_value=False,
        is_eager=True,
        callback=_remember(DEBUG),
        help="Show the traceback of an error.",
    )(function)


def as_json[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--json``, which prints only JSON to stdout, as the parameter ``as_json``."""
    return click.option(
        "--json",
        "as_json",
        is_flag=True,
        is_eager=True,
        callback=_remember(JSON),
        help="Print JSON, and nothing else, to the standard output.",
    )(function)


def contexts[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--context`` and ``--kubeconfig``, as ``contexts`` (a tuple of names) and ``kubeconfig`` (a path or
    None)."""
    function = click.option(
        "--kubeconfig",
        type=click.Path(path_type=Path, exists=True, dir_okay=False),
        help="The kubeconfig (default: KUBECONFIG, then ~/.kube/config).",
    )(function)
    return click.option(
        "--context",
        "contexts",
        multiple=True,
        metavar="NAME",
        help="A context of the kubeconfig. Repeatable.",
    )(function)


def clusters[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--cluster`` and ``--fleet``, as ``cluster`` (a tuple of strings) and ``fleet`` (a path or None)."""
    function = click.option(
        "--fleet",
        type=click.Path(path_type=Path, dir_okay=False),
        help="A fleet file (its schema: `k8sha schema fleet`).",
    )(function)
    return click.option(
        "--cluster",
        multiple=True,
        metavar="NAME=PROVIDER[:ARGUMENT][,key=value…]",
        help="A cluster of the fleet, such as east=local,members=3 or prod=context:prod-eu. Repeatable.",
    )(function)


def exceptions[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--exceptions``, as ``exceptions`` (a path or None)."""
    return click.option(
        "--exceptions",
        type=click.Path(path_type=Path, dir_okay=False),
        help=f"The file of accepted findings (default: {EXCEPTIONS}, if it exists; see `k8sha accept`).",
    )(function)


def exports[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--sarif``, ``--junit``, ``--openreports`` and ``--dot``, whose values are paths or None."""
    file = click.Path(path_type=Path, dir_okay=False)
    function = click.option(
        "--dot", type=file, help="Write the dependency map to this file for Graphviz."
    )(function)
    function = click.option(
        "--openreports", type=file, help="Write the results to this file as OpenReports."
    )(function)
    function = click.option(
        "--junit", type=file, help="Write the results to this file as JUnit XML."
    )(function)
    return click.option(
        "--sarif", type=file, help="Write the findings to this file as SARIF 2.1.0."
    )(function)


def results[F: Callable[..., Any]](function: F) -> F:
    """Adds the options for the report, the exports, the exit code and the output of a run."""
    decorators: list[Callable[[F], F]] = [
        click.option(
            "--out",
            type=click.Path(path_type=Path, file_okay=False),
            default=OUT,
            show_default=True,
            help="The folder for the record and the report.",
        ),
        click.option(
            "--compare",
            type=click.Path(path_type=Path),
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
            "-v",
            "--verbose",
            is_flag=True,
            help="Show each failure in pytest's own output as well.",
        ),
        click.option(
            "--details", is_flag=True, help="Print the result in full, instead of on one screen."
        ),
        as_json,
    ]
    for decorator in reversed(decorators):
        function = decorator(function)
    return function


def _names(
    _ctx: click.Context, _param: click.Parameter, values: tuple[str, ...]
) -> tuple[str, ...]:
    """Splits the comma-separated values of an option, and rejects an empty one."""
    # An unset variable in `--team "$TEAM"` must not select every team.
    if any(not split([value]) for value in values):
        raise click.BadParameter("the value is empty")
    return tuple(split(values))


def teams[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--team`` and ``--namespace``, as ``team`` and ``namespace``: tuples for
    `results.ownership.teams.select`."""
    function = click.option(
        "--namespace",
        multiple=True,
        metavar="NAME[,NAME]",
        callback=_names,
        help="Only this namespace, and what affects the whole cluster. Repeatable.",
    )(function)
    return click.option(
        "--team",
        multiple=True,
        metavar="NAME[,NAME]",
        callback=_names,
        help="Only what this team owns, and what affects the whole cluster. Repeatable.",
    )(function)


def _label_keys(
    ctx: click.Context, param: click.Parameter, values: tuple[str, ...]
) -> tuple[str, ...]:
    from pytest_k8sha.core.model import LABEL_KEY

    keys = _names(ctx, param, values)
    for key in keys:
        if not LABEL_KEY.fullmatch(key):
            raise click.BadParameter(f"{key!r} is not a label key, such as example.com/team")
    return keys


def team_label[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--team-label``, as ``team_label`` (a tuple of label keys)."""
    return click.option(
        "--team-label",
        multiple=True,
        metavar="KEY[,KEY]",
        callback=_label_keys,
        help="The label that names the team of an object or namespace (default: team, owner or similar). Repeatable.",
    )(function)


def _registries(
    ctx: click.Context, param: click.Parameter, values: tuple[str, ...]
) -> tuple[str, ...]:
    from pytest_k8sha.core.network.registry_hosts import registries

    return registries(_names(ctx, param, values))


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


def skip[F: Callable[..., Any]](note: str = "") -> Callable[[F], F]:
    """Returns the decorator that adds ``--skip``, as ``skip`` (a tuple). ``note`` is a sentence for its help."""
    text = " ".join(filter(None, ["A check to skip.", note, "Repeatable."]))
    return click.option("--skip", multiple=True, metavar="ID[,ID]", help=text)


def standby[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--standby``, as ``standby`` (a tuple)."""
    return click.option(
        "--standby",
        multiple=True,
        metavar="NAME[=PRIMARY]",
        help="This cluster takes over the workloads of the other one if that is lost. Repeatable.",
    )(function)


def check_registry[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--check-registry``, as ``check_registry`` (a tuple of hosts)."""
    return click.option(
        "--check-registry",
        multiple=True,
        metavar="HOST",
        callback=_registries,
        help="Ask this registry whether the running images still exist; `all` asks every registry. Repeatable.",
    )(function)


def split(values: Iterable[str]) -> list[str]:
    """Returns the values of a repeatable option that takes comma-separated lists."""
    return [part.strip() for value in values for part in value.split(",") if part.strip()]


def suites(values: Iterable[str]) -> list[str]:
    """Returns the bundled suites that ``--suite`` names, or all of them. Raises `UsageError`."""
    from pytest_k8sha.core.catalogue.declaration import SUITES

    names = split(values)
    for name in names:
        if name not in SUITES.values():
            raise UsageError("unknown suite", value=name, allowed=SUITES.values())
    return names or list(SUITES.values())
