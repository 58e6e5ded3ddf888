"""What a run did not establish: checks and subjects without a verdict, unusable clusters, and an incomplete record."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.core.verdicts.judge import described
from pytest_k8sha.results.not_checked import missing_rights, prerequisites
from pytest_k8sha.results.not_checked.reasons import by_reason
from pytest_k8sha.results.shared_values import shared
from pytest_k8sha.results.terminal.screen import cut, wrap
from pytest_k8sha.results.threshold import is_open

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result


@shared
def partly_checked(model: ReportModel) -> list[Result]:
    """Returns the results that passed or failed, but have no verdict for some of their subjects."""
    judged = [
        result for result in model.results if result.verdict in {Verdict.PASSED, Verdict.FAILED}
    ]
    return [
        r
        for r in judged
        if r.subjects.get(Verdict.NOT_EVALUATED) or is_open(r) or r.inconclusive_accepted
    ]


def incomplete(model: ReportModel, *, with_skipped: bool = True) -> str:
    """Counts the checks that ran without a complete result: ``2 checks were inconclusive and 3 skipped some
    objects``."""
    inconclusive = model.totals.inconclusive
    skipping = len(partly_checked(model))
    if not inconclusive:
        return f"{plural(skipping, 'check')} skipped some objects" if skipping else ""

    text = f"{plural(inconclusive, 'check was', 'checks were')} inconclusive"
    if skipping and with_skipped:
        text += f" and {skipping:,} skipped some objects"
    return text


def unreliable(model: ReportModel) -> list[str]:
    """Returns the reasons why the record may lack problems, apart from checks without a verdict."""
    reasons = []
    damaged = [digest.path for digest in model.digests if digest.problems]
    if damaged:
        rest = f" and {len(damaged) - 1} more" if damaged[1:] else ""
        command = commands.command("k8sha verify {}", damaged[0])
        reasons.append(f"the record was changed or is incomplete ({command}{rest})")
    if model.crashed or model.interrupted:
        reasons.append("the run was interrupted" if model.interrupted else "the run did not finish")

    count = sum(run.other_failures or 0 for run in model.runs)
    if count:
        reasons.append(f"pytest reported {plural(count, 'failure')} outside the checks")

    partial = [result for result in model.results if result.partly_kept]
    count = sum(
        result.failed_subjects - len(result.with_verdict(Verdict.FAILED)) for result in partial
    )
    if count:
        reasons.append(f"the record omits {plural(count, 'further finding')}")
    return reasons


def details(model: ReportModel) -> Iterator[str]:
    """Yields everything that has no verdict, with the reasons, in full."""
    for reason in unreliable(model):
        yield cut(f"warning: {reason}", 10)

    for cluster in model.clusters:
        if cluster.problem:
            yield from wrap(
                f"{cluster.label}: {plural(cluster.unjudged, 'check')} not run: {cluster.problem}"
            )

    not_checked = prerequisites.summary(model)
    if not_checked:
        yield from wrap(not_checked, "not checked: ")

    for verdict in (Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED):
        groups = by_reason(model.with_verdict(verdict))
        if groups:
            yield f"{verdict}:"

        for reason, results in groups:
            yield from wrap(reason, f"{len(results):>5}  ")
            yield from wrap(
                ", ".join(dict.fromkeys(_name(result, model) for result in results)), " " * 9
            )

    # With one finding, the reason above has said it all.
    with_subjects = [
        result for result in model.with_verdict(Verdict.INCONCLUSIVE) if result.findings[1:]
    ]
    partial = [*partly_checked(model), *with_subjects]
    if partial:
        yield "checks that skipped some objects, or could not decide about them:"

    for result in partial:
        yield from wrap(f"{_name(result, model)} {result.verdict}: {result.title}", "  ")
        unjudged = {Verdict.NOT_EVALUATED, Verdict.INCONCLUSIVE}
        subjects = grouped((f.seen, f.subject) for f in result.findings if f.verdict in unjudged)
        for reason, names in subjects.items():
            yield from wrap(described(", ".join(names), reason), "    - ")
        if result.unfinished:
            yield from wrap(f"it ended early: {result.unfinished}", "    - ")

    for line in missing_rights.lines(model):
        yield cut(line, 10) if not line.startswith(" ") else f"  {cut(line, 10)}"

    if model.absent:
        names_absent = ", ".join(sorted({result.name for result in model.absent}))
        yield from wrap(
            f"not counted, because the system that they check is not installed: {names_absent}"
        )

    for note in model.notes:
        yield from wrap(note, "note: ")


def _name(result: Result, model: ReportModel) -> str:
    """Returns the name of a result, with its cluster if the run has several."""
    if model.has_several_clusters and result.cluster:
        return f"{result.name} on {result.cluster}"
    return result.name


def as_json(model: ReportModel) -> dict[str, Any]:
    """Returns what limits the run: warnings about records and clusters, and the results without a complete verdict."""
    warnings = list(unreliable(model))
    warnings += [cluster.problem for cluster in model.clusters if cluster.problem]

    results = [
        *model.with_verdict(Verdict.INCONCLUSIVE),
        *model.with_verdict(Verdict.NOT_EVALUATED),
        *partly_checked(model),
    ]
    return {
        "warnings": warnings,
        "without_verdict": [_result_as_json(result) for result in results],
    }


def _result_as_json(result: Result) -> dict[str, Any]:
    without_verdict = {Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED}
    subjects = [finding for finding in result.findings if finding.verdict in without_verdict]
    return {
        "check": result.name,
        "cluster": result.cluster,
        "severity": result.severity,
        "verdict": str(result.verdict),
        "reason": result.unfinished or result.reason,
        "subjects": [finding.as_dict() for finding in subjects],
    }
