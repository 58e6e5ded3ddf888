"""Reads the run that `k8sha findings`, `explain` and `fix` work on."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.text import one_line
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.hash_chain import RecordFile
    from pytest_k8sha.results.exceptions import Exceptions, Rule
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.run_view import Digest


record_options = options.together(
    options.repeatable(
        "--record",
        "records",
        type=options.PATH,
        metavar="RUN",
        help=f"The record of the run, or its folder (default: {inputs.OUT}).",
    ),
    options.exceptions,
)
cluster_option = options.repeatable(
    "--cluster", metavar="NAME[,NAME]", help="Only this cluster of the run."
)


def read(
    records: Sequence[Path],
    exceptions: Path | None,
    teams: Sequence[str] = (),
    namespaces: Sequence[str] = (),
) -> tuple[ReportModel, str]:
    """Returns the run with its exceptions and filters applied, and the arguments that select it in another command.

    Raises `UsageError` if there is no such record.
    """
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

    warn_of_damage(model.digests)
    accept(model, exceptions_file)
    return model, arguments(records, exceptions, teams, namespaces)


def accept(model: ReportModel, file: tuple[Path, list[Rule]] | None) -> Exceptions | None:
    """Applies what `inputs.read_exceptions` returned to a run."""
    if file is None:
        return None
    from pytest_k8sha.results.exceptions import apply

    path, rules = file
    return apply(model, rules, str(path))


def warn_of_damage(records: Iterable[Digest | RecordFile]) -> None:
    """Prints one line on the standard error for each record with a problem."""
    for line in damage_warnings(records):
        console.note(line)


def damage_warnings(records: Iterable[Digest | RecordFile]) -> list[str]:
    from pytest_k8sha.core.safety.hash_chain import damage_warning

    return [one_line(damage_warning(r.path, r.problems)) for r in records if r.problems]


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
