"""The headline of the terminal, the report and its summary. It counts problems, where `labels.headline` counts
checks."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results import labels
from pytest_k8sha.results.labels import Headline

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem


def problem_headline(model: ReportModel, every: Sequence[Problem]) -> Headline:
    """Summarizes a run in one sentence. ``every`` has its problems and suggestions."""
    unaccepted = [problem for problem in every if not problem.accepted]
    open_problems = [problem for problem in unaccepted if not problem.suggestion]
    if not unaccepted:
        return labels.headline(model)

    if open_problems:
        text = count_and_place(model, open_problems) + labels.passing_clusters(model)
        summary = Headline(Verdict.FAILED, text)
    else:
        summary = _without_problems(model, accepted=len(unaccepted) < len(every))

    # A notice names the scenarios that were simulated, so only a cluster that is itself a copy is marked here.
    if any(cluster.on_copy for cluster in model.clusters):
        return labels.with_copy_note(summary, model)
    return summary


def count_and_place(model: ReportModel, selected: Sequence[Problem]) -> str:
    """Returns a text such as ``12 problems on east and west``."""
    affected = model.shown_clusters
    if len(affected) > 1:
        names = {problem.cluster for problem in selected}
        affected = [cluster for cluster in affected if cluster.name in names]
    return plural(len(selected), "problem") + labels.place(affected, model)


def _without_problems(model: ReportModel, *, accepted: bool) -> Headline:
    """Returns the headline of a run that has only suggestions. It says so if the run may have missed a problem."""
    if not model.verified:
        return Headline(Verdict.INCONCLUSIVE, "The record was changed, so nothing is proved")

    text = "No open problems" if accepted else "No problems found"
    if model.missing:
        names = labels.listed([cluster.name for cluster in model.missing], 3)
        return Headline(Verdict.INCONCLUSIVE, f"{text}, but {names} could not be used")
    if model.crashed or model.interrupted:
        return Headline(Verdict.INCONCLUSIVE, f"{text}, but the run did not finish")

    text += labels.place([cluster for cluster in model.shown_clusters if cluster.name], model)
    if model.totals.inconclusive:
        count = plural(model.totals.inconclusive, "check was", "checks were")
        return Headline(Verdict.INCONCLUSIVE, f"{text}, but {count} inconclusive")

    # Checks failed, so the tone is not that of a pass.
    return Headline(Verdict.NOT_EVALUATED, text)
