"""What a reader must know to trust a report. The page and the printed summary show the same banners."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.hash_chain import first_problems
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.labels import cut, listed

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions
    from pytest_k8sha.results.html.fleet import FleetView
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.run_view import RunView


class Banner(NamedTuple):
    """One notice. ``tone`` is info, warning or bad. ``link`` is the anchor and the name of the section with more."""

    tone: str
    lead: str
    text: str = ""
    link: tuple[str, str] | None = None
    is_alert: bool = False


def about_record(model: ReportModel) -> Iterator[Banner]:
    """Yields why the record is not the whole result of one run."""
    if model.carried_over:
        text = (
            f"This report includes {plural(model.carried_over, 'result')} that the latest run did not evaluate again, "
            "from earlier runs in the same record. For a report of one run, write to a new folder or record."
        )
        yield Banner("info", "", text, ("record", "Runs"))

    if not model.verified:
        damaged = [digest for digest in model.digests if not digest.verified]
        damage = " ".join(f"{d.path.name}: {first_problems(d.problems)}." for d in damaged)
        text = f"Do not use this report as evidence. {damage}"
        yield Banner("bad", "The record was changed after it was written.", text, is_alert=True)

    if model.crashed:
        runs = _named([run for run in model.runs if run.crashed], model)
        text = (
            "The run crashed, was killed, has not finished, or could not write all of its results. Below is what was "
            "recorded until then; checks that had not run yet are missing. To clean up after it: `k8sha recover`."
        )
        yield Banner("warning", f"The record is incomplete{runs}.", text, is_alert=True)

    if model.interrupted:
        runs = _named([run for run in model.runs if run.interrupted], model)
        text = "Checks that had not run yet are missing."
        yield Banner("warning", f"The run was interrupted{runs}.", text, is_alert=True)


def about_results(
    model: ReportModel, fleet: FleetView | None, exceptions: Exceptions | None
) -> Iterator[Banner]:
    """Yields why the list of problems may be incomplete, and what else needs attention."""
    lost = [cluster for cluster in model.clusters if cluster.problem]
    if lost:
        lead = f"{listed([cluster.label for cluster in lost])} could not be checked completely."
        yield Banner("bad", lead, cut(lost[0].problem, 240), ("clusters", "Clusters"))

    reported = {cluster.name for cluster in lost}
    members = fleet.members if fleet else []
    silent = [m.name for m in members if m.state == "no answer" and m.name not in reported]
    if silent:
        yield Banner("bad", f"{listed(silent)} did not answer.", link=("fleet", "Fleet"))

    names = list(dict.fromkeys(r.name for r in model.with_verdict(Verdict.INCONCLUSIVE)))
    if names:
        lead = f"{plural(len(names), 'check is', 'checks are')} inconclusive"
        text = f"and may hide problems: {cut(listed(names, 3), 200)}."
        yield Banner("warning", lead, text, ("inconclusive", "Reasons"))

    names = list(dict.fromkeys(result.name for result in model.results if result.partly_kept))
    if names:
        text = f"the record keeps only some findings of {cut(listed(names, 3), 200)}."
        yield Banner("warning", "The list is incomplete:", text, ("failures", "Counts"))

    if exceptions and exceptions.expired:
        count = plural(len(exceptions.expired), "finding has", "findings have")
        yield Banner("warning", f"{count} an expired exception.", link=("accepted", "Exceptions"))

    if model.teardowns:
        lead = f"{plural(len(model.teardowns), 'item')} could not be removed"
        yield Banner("warning", lead, "after the run.", ("teardown", "Left behind"))


def _named(runs: list[RunView], model: ReportModel) -> str:
    """Names the runs, unless the report has only one."""
    if len(model.runs) <= 1:
        return ""
    return f" (run {listed(list(dict.fromkeys(run.id for run in runs)))})"
