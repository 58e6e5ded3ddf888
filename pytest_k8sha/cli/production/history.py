"""``k8sha history``: the problems of the stored nights, and the table of service by fault."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import UsageError, write_errors
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.nightly.history.nights import Sources

STORE = "k8sha-records"
"""The default folder of the records of `k8sha nightly`."""
TRIALS = "k8sha-trials"
"""The default folder of the records of experiments."""


_EPILOG = """
Outside a store, records that start within 12 hours are one night. A damaged record is not used.

A problem that is not fixed is `open` if the last night found it, even if it is accepted; `worse` if its
severity rose or it gained a finding; `absorbed` if another problem of the object hides it; or `not
evaluated`. The counts leave out an absorbed problem whose check now fails for another cause, or that has become
a part of another one. The problems of a retired cluster stay open while the store has its nights, and so do
those of an existing workload whose check has nothing left to evaluate. Those of a deleted workload close as
`deleted`, or as `fixed` if more than 50 workloads pass. Time to fix runs from the first night with the problem
to the first that shows it fixed; problems that were open from the start are counted separately.

These checks prove that a workload survives a fault. Pod: AVL-SRV-003, AVL-SRV-005, and AVL-DBS-002 for the
StatefulSet with the database's name. Update: AVL-SRV-001. Drain: AVL-NOD-003. Node: AVL-NOD-001, and
AVL-NOD-004 where it stops one. Zone: AVL-ZON-001, AVL-NOD-004. Restore: RST-VEL-003, RST-VEL-006, RST-VOL-003
for a StatefulSet, and RST-MAN-004 for other workloads. A failure of AVL-SRV-002 (drain) or AVL-SRV-004 (node)
also counts. A failure stays until the same check or drill passes.

A drill counts for the workload of `probe.ready` or `service`, if its drill.yaml is next to its record. It
proves a stopped pod; a drain or a stopped node or zone, if the probe saw an outage end; a dependency, if a
fault hits another workload; and a restore, except of a StatefulSet.
"""


@click.command(
    "history", cls=options.Command, epilog=_EPILOG, context_settings={"show_default": True}
)
@click.argument("records", nargs=-1, metavar="[FOLDER|RECORD|s3://BUCKET/PREFIX]…")
@options.repeatable(
    "--team", metavar="NAME[,NAME]", callback=options.names, help="Show only this team."
)
@options.repeatable(
    "--namespace", metavar="NAME[,NAME]", callback=options.names, help="Show only this namespace."
)
@options.exceptions
@click.option(
    "--expires-within",
    type=click.IntRange(min=0),
    default=30,
    metavar="DAYS",
    help="List the exceptions that expire within this many days.",
)
@click.option(
    "-o",
    "--out",
    type=options.FOLDER,
    default=Path("k8sha-history"),
    help="The folder for history.html.",
)
@click.option(
    "--details",
    is_flag=True,
    help="Print every list and the table of service by fault, not one screen.",
)
@options.as_json
def history(
    records: tuple[str, ...],
    *,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    exceptions: Path | None,
    expires_within: int,
    out: Path,
    as_json: bool,
    details: bool = False,
) -> None:
    """Show open, new and fixed problems over time, and when each service last survived each fault.

    Reads stores of `k8sha nightly`, and folders with the records of runs and drills (default: k8sha-records and
    k8sha-trials). It contacts no cluster. The exit code is 0 when the page was written, whatever it shows.
    """
    from pytest_k8sha.core import files, temporary
    from pytest_k8sha.nightly.history import json_export, page, terminal
    from pytest_k8sha.nightly.history.build import build

    rules = inputs.read_exceptions(exceptions)
    locations = records or [name for name in (STORE, TRIALS) if Path(name).exists()] or [STORE]
    with temporary.folder() as folder:
        result = build(
            _sources(tuple(locations), folder),
            teams=team,
            namespaces=namespace,
            exceptions=rules,
            expiry_days=expires_within,
        )

    path = (out / page.FILE).absolute()
    with write_errors(path, remedy="name another --out"):
        out.mkdir(parents=True, exist_ok=True)
        files.write(path, page.render(result), mode=0o644)

    if as_json:
        console.dump({"page": str(path), **json_export.as_json(result)})
        return

    result = result.without_suggestions or result
    if details:
        for part in terminal.details(result):
            if isinstance(part, terminal.Table):
                console.table(part.columns, part.rows)
            else:
                console.say(part)
    else:
        filters = commands.options(team=team, namespace=namespace, exceptions=exceptions)
        command = commands.command("k8sha history --details {} {}", records, filters)
        console.say("\n".join(terminal.screen(result, command)))

    console.say(f"history: {path}")


def _sources(locations: tuple[str, ...], folder: Path) -> Sources:
    """Finds the records in each location: a store of `k8sha nightly`, another folder, or one record.

    Raises `UsageError` if there is none.
    """
    from pytest_k8sha.nightly.history.nights import Sources
    from pytest_k8sha.nightly.stored_history import add_store
    from pytest_k8sha.nightly.stores import open_store

    sources = Sources()
    for location in locations:
        if "://" not in location and not Path(location, "nights").is_dir():
            sources.add_path(Path(location))
        elif not add_store(sources, open_store(location), folder):
            raise UsageError(
                "the store has no night",
                value=location,
                remedy="name the --records of `k8sha nightly`",
            )

    if not (sources.nights or sources.drills):
        raise UsageError(
            f"no record can be read: {' '.join(sources.notes[:3])}", remedy="name another folder"
        )
    return sources
