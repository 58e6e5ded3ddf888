"""The wording of a report: badges, the headline, and the advice for a pass rate."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.model import WORST_FIRST, ClusterView, ReportModel, Result

if TYPE_CHECKING:
    from pytest_k8sha.results.totals import Totals

SYMBOLS = {
    Verdict.PASSED: "✓",
    Verdict.FAILED: "✕",
    Verdict.INCONCLUSIVE: "?",
    Verdict.NOT_EVALUATED: "–",  # noqa: RUF001
}

MEANING = {
    Verdict.PASSED: "The check examined at least one object, and all met the rule.",
    Verdict.FAILED: "At least one object violated the rule.",
    Verdict.INCONCLUSIVE: "The check proves nothing: an error, an unmet precondition, or nothing to examine.",
    Verdict.NOT_EVALUATED: "The check does not apply to this cluster, or may not run on it. It is not counted.",
}


TEXT_LIMIT = 1_200
"""The most characters of a text on a page."""
CRITICAL_LISTED = 12
"""The maximum number of critical checks without a verdict that are listed by name."""

_RATE_COUNTS_CHECKS = "A single object can fail a check, so a low pass rate alone says little."
_OPEN = (Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED)


def badge(verdict: Verdict | str) -> str:
    """A verdict as symbol and word, such as ``✕ failed``. Plain text: the template escapes it."""
    verdict = Verdict(verdict)
    return f"{SYMBOLS[verdict]} {verdict}"


def listed(names: Sequence[str], limit: int = 4) -> str:
    """Joins names as ``a``, ``a and b`` or ``a, b and c``. Beyond ``limit``, the rest are counted."""
    shown = list(names)
    if len(names) > limit:
        shown = [*names[: limit - 1], f"{len(names) - limit + 1} more"]

    if len(shown) <= 1:
        return "".join(shown)
    return f"{', '.join(shown[:-1])} and {shown[-1]}"


def judged_on(cluster: ClusterView) -> str:
    """Like `judged`, for the results of one cluster."""
    if cluster.only_in_fleet:
        return "tested as part of the fleet"
    return judged(cluster.totals, cluster.unjudged)


def judged(totals: Totals, further: int = 0) -> str:
    """Returns a summary such as ``42 of 88 checked, all passed``. ``further`` counts tests without a result."""
    total = totals.total + further
    if not totals.judged:
        if total:
            return f"none of {total:,} checked"
        return "nothing checked"

    share = f"{totals.judged:,}" if totals.judged == total else f"{totals.judged:,} of {total:,}"
    if not totals.failed:
        return f"{share} checked, all passed"

    accepted = f", {totals.accepted:,} of them accepted" if totals.accepted else ""
    return f"{share} checked, {totals.failed:,} failed{accepted}"


def rate(totals: Totals) -> str:
    """Formats the pass rate. If some results have no verdict, returns how many do, since a rate would mislead."""
    if totals.pass_rate is None:
        return "–"  # noqa: RUF001

    complete = totals.judged == totals.total
    if complete:
        return f"{totals.pass_rate:g} %"

    return f"{totals.judged:,} of {totals.total:,} checked"


@dataclass(frozen=True)
class Headline:
    """A one-sentence summary. ``tone`` is the verdict that it is displayed with."""

    tone: Verdict
    text: str
    more: str = ""


def headline(model: ReportModel) -> Headline:
    """Summarizes the run in one sentence. Reports success only if an intact record of a complete run proves it.

    It counts checks, not results: a check that fails on three clusters counts once.
    """
    return with_copy_note(_headline(model), model)


def with_copy_note(summary: Headline, model: ReportModel) -> Headline:
    """Adds to a headline that results are from a copy, if any are."""
    evaluated = [result for result in model.results if result.verdict is not Verdict.NOT_EVALUATED]
    copied = [result for result in evaluated if result.on_copy]
    if all(f"a copy of {result.cluster}" in summary.text for result in copied):
        return summary  # it mentions each copy already

    note = "on a copy" if len(copied) == len(evaluated) else "partly on a copy"
    return replace(summary, text=f"{summary.text} ({note})")


def _headline(model: ReportModel) -> Headline:
    """Returns the sentence for the worst thing that is true of the run."""
    totals = model.totals
    if totals.failed > totals.accepted:
        return Headline(Verdict.FAILED, _failed(model))
    if not model.verified:
        return Headline(Verdict.INCONCLUSIVE, "The record was changed, so nothing is proved")
    if model.missing:
        return _missing(model)
    if not totals.total:
        details = "No result was recorded, so nothing is proved."
        return Headline(Verdict.INCONCLUSIVE, "Nothing was checked", details)

    count = Counter(group.verdict for group in model.groups)
    passed = f"{plural(count[Verdict.PASSED], 'check')} passed"
    if totals.inconclusive:
        start = "Every failure is accepted" if totals.accepted else "Nothing failed"
        text = f"{start}, but {plural(count[Verdict.INCONCLUSIVE], 'check')} had no verdict"
        details = f"{passed}. An inconclusive result proves nothing: see the reasons."
        return Headline(Verdict.INCONCLUSIVE, text, details)
    if model.crashed or model.interrupted:
        return Headline(Verdict.INCONCLUSIVE, f"The run did not finish; {passed} until then")
    if totals.accepted:
        failed = plural(len(model.failures), "failed check")
        return Headline(Verdict.NOT_EVALUATED, f"Every finding is accepted: {failed}, {passed}")
    if not totals.passed:
        details = "Every check was skipped, so nothing is proved."
        return Headline(Verdict.NOT_EVALUATED, "No check applied", details)

    if totals.not_evaluated:
        details = " ".join(filter(None, [unjudged_critical(model), _unexplained(model)]))
        return Headline(Verdict.PASSED, judged(totals), details)
    return Headline(Verdict.PASSED, _all_passed(model, count[Verdict.PASSED]), _unexplained(model))


def _all_passed(model: ReportModel, count: int) -> str:
    text = "The one check passed" if count == 1 else f"All {plural(count, 'check')} passed"
    if not any(cluster.name for cluster in model.clusters):
        return text

    passing = [cluster for cluster in model.shown_clusters if cluster.totals.passed]
    return text + place(passing, model)


def unjudged_critical(model: ReportModel) -> str:
    """Lists the critical checks that have no verdict on some cluster. Empty if there are none."""
    names = sorted(
        {r.name for r in model.results if r.severity == "critical" and r.verdict in _OPEN}
    )
    if not names:
        return ""
    return f"{plural(len(names), 'critical check')} without a verdict: {listed(names, CRITICAL_LISTED)}."


def _missing(model: ReportModel) -> Headline:
    """Returns the headline of a run in which some clusters could not be used."""
    reasons = "; ".join(dict.fromkeys(cluster.problem for cluster in model.missing))
    unusable = f"{_clusters([cluster.name for cluster in model.missing], model)} could not be used"
    some = model.totals.judged
    text = f"{judged(model.totals)}, but {unusable}" if some else f"Nothing was checked: {unusable}"
    return Headline(Verdict.INCONCLUSIVE, text, reasons)


def _unexplained(model: ReportModel) -> str:
    """Returns a warning if pytest failed and no result explains it, for example after an import error."""
    explained = {
        attempt.run
        for result in model.results
        for attempt in result.history
        if attempt.verdict in WORST_FIRST[:2]  # failed or inconclusive
    }
    # pytest exits with 5 if it ran no test.
    if all(run.exitstatus in {None, 0, 5} or run.id in explained for run in model.runs):
        return ""
    return "But pytest ended with an error: something other than a check failed, or a file could not be collected."


def _failed(model: ReportModel) -> str:
    """Returns a sentence such as ``3 checks failed on east, 1 of them critical; west passed``."""
    failing = [c for c in model.shown_clusters if c.totals.failed > c.totals.accepted]
    count = len(model.open_failures)
    text = f"{plural(count, 'check')} failed{place(failing, model)}"

    critical = sum(group.severity == "critical" for group in model.open_failures)
    if critical == count == 1:
        text += ", and it is critical"
    elif critical:
        share = "all" if critical == count else f"{critical:,}"
        text += f", {share} of them critical"
    return text + passing_clusters(model)


def passing_clusters(model: ReportModel) -> str:
    """Returns a clause such as ``; west passed``. Empty if no cluster passed all checks that were evaluated."""
    passing = [c for c in model.shown_clusters if c.name and 0 < c.totals.passed == c.totals.rated]
    passing = [cluster for cluster in passing if not cluster.failed_in_fleet]
    if not passing:
        return ""
    return f"; {_clusters([_called(cluster) for cluster in passing], model)} passed"


def place(clusters: Sequence[ClusterView], model: ReportModel) -> str:
    """Says where something was found, with a leading space: `` on east``, or `` on east and across clusters``."""
    places = []
    names = [_called(cluster) for cluster in clusters if cluster.name]
    if names:
        places.append(f" on {_clusters(names, model)}")

    run_has_clusters = any(cluster.name for cluster in model.clusters)
    if run_has_clusters and len(names) < len(clusters):
        places.append(" across clusters")
    return " and".join(places)


def _called(cluster: ClusterView) -> str:
    """Returns the cluster's name for use in a sentence."""
    if cluster.on_copy:
        return f"a copy of {cluster.name}"
    return cluster.name


def _clusters(names: Sequence[str], model: ReportModel) -> str:
    """Lists up to three cluster names. Returns a count if there are more."""
    if len(names) <= 3:
        return listed(names)
    total = sum(bool(cluster.name) for cluster in model.clusters)
    return f"{len(names)} of {total} clusters"


def advice(cluster: ClusterView) -> str:
    """Returns the recommended action for the pass rate: below 80%, below 95%, or higher.

    A critical failure outweighs a good rate. The text mentions it if inconclusive results lower the rate.
    """
    if cluster.only_in_fleet:
        return "Its results are those across clusters."

    totals = cluster.totals
    if totals.accepted and totals.accepted == totals.failed and not totals.inconclusive:
        return "Only accepted findings are left. Fix them before their exceptions expire."

    critical = cluster.failed_by_severity.get("critical", 0)
    repair = "Fix what the critical checks found first" if critical else ""
    if totals.inconclusive and totals.failed == totals.accepted and totals.band != "high":
        return "Inconclusive checks lower the pass rate. Each is listed with its reason."

    match totals.band:
        case "none":
            return "Nothing was evaluated: no statement about this cluster can be made."
        case "low":
            return f"{repair or 'Start at the top of the to-do list'}. {_RATE_COUNTS_CHECKS}"
        case "middle":
            return f"Most checks passed. {repair or 'The to-do list has what the others found'}."
        case _:
            return _advice_for_high_rate(totals, repair)


def _advice_for_high_rate(totals: Totals, repair: str) -> str:
    if totals.failed and repair:
        return f"{repair}: the high pass rate does not mean that the cluster is safe."
    if totals.failed:
        return "Few checks failed. The to-do list has what they found."
    if totals.inconclusive:
        return "Nothing failed, but some checks were inconclusive. Each is listed with its reason."
    if totals.not_evaluated:
        rest = plural(totals.not_evaluated, "check was", "checks were")
        return f"Nothing to fix in what was checked. {rest} not evaluated; each is listed with its reason."
    return "Nothing to fix. Run the checks on a schedule to notice when that changes."


def first_seen(result: Result) -> tuple[str, str]:
    """Returns the subject and observation of the first finding that is not accepted, or the reason if there is no
    subject."""
    findings = result.with_verdict(result.verdict)
    for finding in findings:
        if not finding.accepted:
            return finding.subject, finding.seen

    if result.failed_subjects and findings and not result.accepted:
        why = result.unfinished or "see the record"
        return "", f"its findings are accepted, and not every subject was checked: {why}"

    return next(((finding.subject, finding.seen) for finding in findings), ("", result.reason))


def figure(value: object) -> str:
    """Formats a number. Rounds fractions to four significant digits, and avoids exponents where that is readable."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        return str(value)
    if isinstance(value, int) or float(value).is_integer():
        if abs(value) < 1e15:
            return f"{int(value):,}"
        return f"{value:.3e}"
    if abs(value) >= 10_000:
        return f"{value:,.0f}"
    return f"{value:.4g}"


def verdicts(cluster: ClusterView) -> str:
    """Returns the totals of a cluster, such as ``2 of 6 checked, all passed; 4 not evaluated``."""
    totals = cluster.totals
    rest = [
        (totals.inconclusive, "inconclusive"),
        (totals.not_evaluated, "not evaluated"),
        (cluster.unjudged, "not run"),
    ]
    counts = ", ".join(f"{count:,} {label}" for count, label in rest if count)
    return judged_on(cluster) + (f"; {counts}" if counts else "")


def cut(text: object, limit: int = TEXT_LIMIT) -> str:
    """Truncates a text to ``limit`` characters, and states how many were cut. Keeps a text that is barely longer."""
    full = str(text)
    if len(full) <= limit:
        return full

    start = commands.truncate(full, limit)
    short = f"{start}… ({len(full) - len(start):,} characters more in the record)"
    return min(full, short, key=len)  # the note may be longer than the text that it replaces


def left_behind(what: str, cluster: str, problem: str, remedy: str) -> str:
    """Returns the line about something that a run could not remove."""
    where = f" on {cluster}" if cluster else ""
    return f"left behind: {what}{where}: {problem}; remedy: {remedy}"
