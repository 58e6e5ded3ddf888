"""Words the figures of a period as the sentences of its first page. One with nothing to say is empty."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.audits.night_coverage import describe
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.text import plural
from pytest_k8sha.drills.continuity import history
from pytest_k8sha.drills.continuity.pages import schedule_headline, services_headline
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.drills.continuity.drill_record import DrillResult


def indexes(summary: Summary) -> str:
    """Says from which day a deleted run would show, and which runs that does not cover."""
    in_order = [run for index in summary.indexes for run in index.runs if not run.listed_after]
    days = grouped(("drills" if run.is_drill else "nights", run.started.date()) for run in in_order)
    parts = [f"{subject} since {min(days[subject])}" for subject in sorted(days)]

    text = "No index of runs was found."
    if parts:
        text = f"A hash-chained index lists the {' and the '.join(parts)}."
    if any(summary.unindexed):
        text += (
            f" In no index: {summary.unindexed}; a run that was deleted among them would not show."
        )
    return text


def restores(summary: Summary) -> str:
    indexed = summary.binder.history.index.listed
    unindexed = sum(record.path not in indexed for record in summary.restores.records.values())
    if not unindexed:
        return summary.restores.answer
    return f"{summary.restores.answer} {unindexed} of them from runs that no index lists."


def services(summary: Summary) -> str:
    text = services_headline(summary.services)
    of_services = [run for service in summary.services for run in service.runs]
    assigned = {record.path for run in of_services for record in run.records}
    unassigned = summary.damaged.keys() - assigned - summary.nights.damaged.keys()
    if not unassigned:
        return text
    return (
        f"{text} {plural(len(unassigned), 'damaged or missing record')} could have a worse result."
    )


def schedule(summary: Summary) -> str:
    return schedule_headline(summary.scheduled)


def runs(summary: Summary) -> str:
    if not summary.runs:
        return "No run of a drill is recorded."

    counts = Counter(map(_result, summary.runs))
    parts = [f"{count} {result}" for result, count in counts.most_common()]
    return f"{plural(len(summary.runs), 'run')}, including repeats: {', '.join(parts)}."


def _result(run: DrillResult) -> str:
    """Returns the words that follow a number of such runs."""
    label = history.result_label(run)
    if label == "held" and run.recorded_afterwards:
        return "held as a tabletop and recorded afterwards"
    if history.is_unlisted(run):
        return "not in the index"
    if history.is_backdated(run):
        return "backdated"
    return {"not proved": "with a damaged record", "held": "held as a tabletop"}.get(label, label)


def weaknesses(summary: Summary) -> str:
    entries = summary.weaknesses
    earlier = [entry for entry in entries if entry.opened and entry.opened < summary.period.first]
    opened = f"{plural(len(entries) - len(earlier), 'weakness', 'weaknesses')} opened"
    if earlier:
        opened += f", and {len(earlier)} carried over"

    counts = Counter(entry.state for entry in entries)
    overdue = sum(entry.is_overdue(summary.day) for entry in entries)
    states = f"{counts['closed']} closed by a later run, {counts['open']} still open"
    if overdue:
        states += f" ({overdue} overdue)"
    if counts["not proved"]:
        states += f", {counts['not proved']} marked as completed without proof"
    if counts["cancelled"]:
        states += f", {counts['cancelled']} cancelled"
    return f"{opened}: {states}."


def nights(summary: Summary) -> str:
    clusters = []
    for name, of_cluster in summary.nights.by_cluster.items():
        is_test = any(run.on_test_cluster and run.state == "checked" for run in of_cluster)
        clusters.append(f"{name} (test cluster)" if is_test else name)
    if not clusters:
        return "No nightly run is recorded."

    subject = clusters[0] if len(clusters) == 1 else f"all of {listed(clusters)}"
    total = plural(len(summary.nights.days), "night")
    return f"The checks of {subject} completed on {summary.nights.checked()} of {total}."


def coverage(summary: Summary) -> str:
    return describe([run.coverage for run in summary.nights.checked_runs])


def problems(summary: Summary) -> str:
    if not summary.nights.checked_runs:
        return ""

    counts = summary.nights.problem_counts
    return (
        f"The checks found {plural(counts.total(), 'problem')}: {counts['gone']} gone on a later night, "
        f"{counts['accepted']} accepted by an exception, {counts['open']} open."
    )


def suggestions(summary: Summary) -> str:
    by_check = summary.nights.suggestions
    if not by_check:
        return ""

    ids = {id_ for entry in by_check.values() for id_ in entry.ids}
    return (
        f"{listed(sorted(by_check), 3)} also failed, with {plural(len(ids), 'suggestion')}: "
        "good practices that were not followed, without a known consequence on the cluster."
    )
