"""``k8sha report``: the report from the records of one run or of many."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.audits.evidence import controls_option
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult

_WARNINGS = 2
_WARNING_ROWS = 4
"""Without --details, the number of warnings about damaged records, and the rows of each."""

_EPILOG = """
With --team or --namespace, a check that failed only for other teams has passed if it finished and passed for
this team's subjects. It is not evaluated if it lists none of them, or if another team's finding may affect
this team. It is inconclusive if it ended early, if the record omits findings, or if their owner is unknown. A
finding that the filter hides never counts as resolved. A NetworkPolicy patch that admits the calls of another
tenant is left out.

A record lists only 50 passed subjects of a check, so on a large cluster a filtered run shows more passed
checks than a filtered report.

The owners are unknown if the run could not list the namespaces, or if its release had no teams. Only
--namespace can filter such a record, and it cannot remove every name of a tenant.

The pass rate is the share of passed results among those that passed, failed or were inconclusive. Coverage is
the share of all results that passed or failed. Neither counts the checks of systems that are not installed.
Checks that use several clusters together are listed as "across clusters".

The page's #todo takes the filters q, team, namespace, cluster, severity, consequence and patch. They need
JavaScript; without it, an entry shows at most 25 problems. A printout has the details only if you opened
them.
"""


@click.command("report", cls=options.Command, epilog=_EPILOG)
@click.argument("records", nargs=-1, required=True, type=options.PATH, metavar="RECORD…")
@click.option("-o", "--out", type=options.FOLDER, help="The folder for index.html.")
@click.option(
    "--compare",
    "earlier",
    multiple=True,
    type=options.PATH,
    metavar="EARLIER",
    help="The record of an earlier run to compare with. Repeatable, for the shards of one run.",
)
@click.option(
    "--pdf",
    "with_pdf",
    is_flag=True,
    help="Also write report.pdf (for a run: its summary). Needs Chromium.",
)
@controls_option
@options.exceptions
@options.teams
@options.exports
@options.details
@options.as_json
# The model of a fleet has millions of objects, and a collection between two steps would visit them all.
@garbage_collection.paused()
def report(
    records: tuple[Path, ...],
    *,
    out: Path | None,
    earlier: tuple[Path, ...],
    exceptions: Path | None,
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    with_pdf: bool,
    controls_file: Path | None,
    details: bool,
    as_json: bool,
    **exported: Path | None,
) -> None:
    """Generate index.html from RECORDs: files, or folders that hold a record.

    Records of several runs and shards are merged. Without -o, index.html is written next to the first record. The exit
    code is 0 when the report was written, whatever the verdicts. The record of a drill produces the drill's report.
    """
    from pytest_k8sha.drills import report as drill
    from pytest_k8sha.results import load, make, shared_values
    from pytest_k8sha.results.formats import exports, pdf
    from pytest_k8sha.results.formats.json_export import as_json as data
    from pytest_k8sha.results.html import run_page
    from pytest_k8sha.results.ownership import teams
    from pytest_k8sha.results.terminal import screen
    from pytest_k8sha.results.terminal.overview import Overview
    from pytest_k8sha.results.tracking.compare import compare

    current_files = recorded_run.record_files(records)
    earlier_files = recorded_run.record_files(earlier)
    if with_pdf:
        pdf.browser()  # without one, it raises before anything is written

    folder = out or current_files[0].parent
    result = drill.load(current_files)
    if result:
        has_run_options = bool(team or namespace or any(exported.values()))
        _refuse_for_drill(exceptions, has_run_options=has_run_options)
        _drill_report(
            result, earlier_files, folder, controls_file, with_pdf=with_pdf, as_json=as_json
        )
        return

    if controls_file:
        problem = "--controls applies to the report of a drill, and the records contain no drill"
        raise UsageError(problem)

    exceptions_file = inputs.read_exceptions(exceptions)
    model = teams.select(load(current_files), team, namespace)
    earlier_model = load(earlier_files) if earlier_files else None
    accepted = recorded_run.accept(model, exceptions_file)

    with shared_values.unchanged(model):
        page = make(
            current_files, folder, model=model, earlier=earlier_model or (), exceptions=accepted
        )
        exports.write(model, new=None, **exported)
        written = {"page": str(page.resolve())}
        if with_pdf:
            comparison = compare(model, earlier_model) if earlier_model else None
            summary_page = run_page.render_summary(model, comparison)
            pdf_file = pdf.write(summary_page, page.with_name("report.pdf"))
            written["pdf"] = str(pdf_file.resolve())

        digests = [*model.digests, *(earlier_model.digests if earlier_model else ())]
        if as_json:
            recorded_run.warn_of_damage(digests)
            console.dump(written | data(model, earlier_model, accepted))
            return

        warnings = recorded_run.damage_warnings(digests)
        if not details:  # the result counts the damaged records
            warnings = [screen.cut(line, _WARNING_ROWS) for line in warnings[:_WARNINGS]]
        for line in warnings:
            console.note(line)

        closing = [f"report: {path}" for path in written.values()]
        arguments = recorded_run.arguments(records, exceptions, team, namespace)
        overview = Overview(model, earlier_model, accepted, arguments, closing)
        console.say_all(overview.details() if details else overview.all_lines())


def _refuse_for_drill(exceptions: Path | None, *, has_run_options: bool) -> None:
    if exceptions:
        problem = "--exceptions does not apply to a drill, whose verdict is the recorded one"
        raise UsageError(problem)
    if has_run_options:
        names = "--team, --namespace, --sarif, --junit, --openreports and --dot"
        raise UsageError(f"{names} do not apply to the report of a drill")


def _drill_report(
    result: DrillResult,
    before: list[Path],
    out: Path,
    controls_file: Path | None,
    *,
    with_pdf: bool,
    as_json: bool,
) -> None:
    """Writes the report of a drill to ``out``, and prints its outcome. ``before`` has an earlier drill's records."""
    from pytest_k8sha.drills import controls, drill_changes, terminal
    from pytest_k8sha.drills import report as drill
    from pytest_k8sha.results.formats import pdf
    from pytest_k8sha.results.html import rendering

    earlier = drill.load(before)
    if before and earlier is None:
        raise UsageError("--compare names a record without a drill", value=str(before[0]))

    recorded_run.warn_of_damage([*result.records, *(earlier.records if earlier else ())])
    page = drill.render(result, earlier=earlier, mapping=controls.load(controls_file))
    paths = {"page": rendering.write(page, out).resolve()}
    if with_pdf:
        paths["pdf"] = pdf.write(page, out / "report.pdf").resolve()

    changes = drill_changes.compare(earlier, result) if earlier else None
    if as_json:
        objectives = [objective.model_dump(mode="json") for objective in result.objectives.values()]
        outcome = result.end.model_dump(mode="json")
        outcome |= {"verdict": result.verdict, "objectives": objectives}
        if changes:
            outcome["changes"] = asdict(changes)

        identity = {"drill": result.id, "name": result.plan.name, "intact": result.intact}
        console.dump({**paths, **identity, **outcome})
        return

    console.say_all(terminal.report_lines(result, earlier))

    for path in paths.values():
        console.say(f"report: {path}")
