"""Reads the run that `k8sha findings`, `explain` and `fix` work on."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import options
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from collections.abc import Callable

    from pytest_k8sha.results.model import ReportModel


def record_options[F: Callable[..., Any]](function: F) -> F:
    """Adds ``--record`` and ``--exceptions``, as ``records`` (a tuple of paths) and ``exceptions``."""
    return click.option(
        "--record",
        "records",
        multiple=True,
        type=click.Path(path_type=Path),
        metavar="RUN",
        help=f"The record of the run, or its folder (default: {inputs.OUT}). Repeatable.",
    )(options.exceptions(function))


def read(
    records: Sequence[Path],
    exceptions: Path | None,
    teams: Sequence[str] = (),
    namespaces: Sequence[str] = (),
) -> tuple[ReportModel, str]:
    """Returns the run with its exceptions and filters applied, and the arguments that select it in another command.

    Raises `UsageError` if there is no such record.
    """
    from pytest_k8sha.cli.results import damaged_records
    from pytest_k8sha.results import load

    if not records and not inputs.OUT.exists():
        raise UsageError(
            f"there is no run in {inputs.OUT}",
            remedy="run `k8sha run` first, or name a run with --record",
        )

    records = records or [inputs.OUT]
    paths = record_files(records)
    exceptions_file = inputs.read_exceptions(exceptions)
    model = load(paths)
    if teams or namespaces:
        from pytest_k8sha.results.ownership.teams import select

        # Whoever reads the record can see all of it. Only the output for a team is meant for somebody else.
        model = select(model, teams, namespaces, masks_failures=bool(teams))

    damaged_records.warn(model.digests)
    if exceptions_file:
        from pytest_k8sha.results.exceptions import apply

        path, rules = exceptions_file
        apply(model, rules, str(path))

    return model, arguments(records, exceptions, teams, namespaces)


def record_files(paths: Iterable[Path]) -> list[Path]:
    """Returns the records that the paths name or hold, each once."""
    from pytest_k8sha.core.safety.hash_chain import files

    records = []
    for path in paths:
        records += files(path)
    return list(dict.fromkeys(records))


def arguments(
    records: Iterable[Path],
    exceptions: Path | None,
    teams: Iterable[str] = (),
    namespaces: Iterable[str] = (),
) -> str:
    """Returns the arguments that make another command see the same problems."""
    from pytest_k8sha.results.terminal.overview import arguments_for

    values = {
        "--exceptions": str(exceptions or ""),
        "--team": ",".join(teams),
        "--namespace": ",".join(namespaces),
    }
    return arguments_for(
        records, [f"{option}={value}" for option, value in values.items() if value]
    )


def check_clusters(names: Iterable[str], model: ReportModel) -> None:
    """Raises `UsageError` for a name that no cluster of the run has."""
    clusters = [cluster.name for cluster in model.clusters if cluster.name]
    for name in names:
        if name not in clusters:
            raise UsageError("the run has no such cluster", value=name, allowed=clusters)
