"""Creates the evidence pack of a period: a summary, the continuity plan, and the records that they rest on."""

from __future__ import annotations

import math
from collections import Counter
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.audits import irregularities, period_answers
from pytest_k8sha.audits.pack import Pack, sign_and_write
from pytest_k8sha.audits.period_files import PeriodFiles
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.text import plural
from pytest_k8sha.drills import drill_changes
from pytest_k8sha.drills.continuity import cluster_facts, history
from pytest_k8sha.drills.continuity.cluster_facts import is_test_cluster
from pytest_k8sha.drills.continuity.pages import objective_text, unbroken_dates
from pytest_k8sha.drills.report import DrillReport
from pytest_k8sha.results.formats import pdf
from pytest_k8sha.results.html import rendering

if TYPE_CHECKING:
    from pytest_k8sha.audits.irregularity import Irregularity
    from pytest_k8sha.audits.period_summary import Summary
    from pytest_k8sha.audits.signing import SigningKey
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.controls import ControlMapping

_FIRST_PAGE_LINES = 12
"""How many lines of irregularities fit on the first page."""
_LINE_LENGTH = 85


def make(
    summary: Summary,
    out: Path,
    key: SigningKey,
    *,
    mapping: ControlMapping,
    with_pdf: bool = True,
    tsa: str | None = None,
) -> Pack:
    """Writes the pack to ``out``. On `UsageError` or `EnvironmentFailure`, nothing is written."""
    contents = PeriodFiles(summary, mapping)
    found = irregularities.of(summary, contents.damaged_attachments)
    first_page, further = _split(found)
    context = {
        "summary": summary,
        "answers": period_answers,
        "contents": contents,
        "mapping": mapping,
        "irregularities": first_page,
        "further_irregularities": further,
        "headline": _headline(summary, found),
        "tone": _tone(summary, found),
        "controls": _evidence_by_control(summary, mapping),
        "environment": _environment,
        "on_test_cluster": history.on_test_cluster,
        "changes": drill_changes.compare,
        "remarks": history.remarks,
        "objective_text": objective_text,
        "result_label": history.result_label,
        "masked": Redactor().text,
        "drill_report": DrillReport,
    }

    def page(name: str, *, links: bool = True) -> str:
        footer = f"Evidence for {summary.period} · key {key.public.fingerprint}"
        template = rendering.template(f"{name}.html.j2", Path(__file__).with_name("templates"))
        document = rendering.document(template, footer, links=links, **context)
        head, tag, body = document.partition("<body>")
        return head + tag + unbroken_dates(body)

    files = contents.files
    files["report.html"] = page("period").encode()
    files["nights.html"] = page("period_nights").encode()
    if with_pdf:
        # Chromium would resolve a link to a file against its temporary folder.
        files["report.pdf"] = pdf.render(page("period", links=False))

    return sign_and_write(files, _predicate(summary, contents, found), out, key, tsa)


def _headline(summary: Summary, found: list[Irregularity]) -> str:
    """Counts everything that is not in order, so that it never looks better than the tables."""
    text = ", ".join([plural(len(found), "irregularity", "irregularities"), *_shortfalls(summary)])
    return text if summary.has_ended else f"Interim, as of {summary.day}: {text}"


def _shortfalls(summary: Summary) -> list[str]:
    """Counts each kind of thing that is left to do at the end of the period, such as ``2 accepted problems``."""
    passed = [entry for entry in summary.services if entry.verdict is Verdict.PASSED]
    services = len(summary.services) - sum(bool(entry.is_measured_in_use) for entry in passed)
    backups = summary.restores.still_failing
    weaknesses = sum(entry.state != "closed" for entry in summary.weaknesses)
    problems = summary.nights.problem_counts

    not_proved = "not proved on a cluster in use"
    counted_nouns = [
        (services, f"service {not_proved}", f"services {not_proved}"),
        (backups, "backup that failed its last restore", "backups that failed their last restore"),
        (weaknesses, "weakness not closed", "weaknesses not closed"),
        (problems["open"], "open problem from nightly checks", "open problems from nightly checks"),
        (problems["accepted"], "accepted problem", "accepted problems"),
        (sum(summary.unindexed), "run in no index", "runs in no index"),
    ]
    return [plural(count, singular, many) for count, singular, many in counted_nouns if count]


def _tone(summary: Summary, found: list[Irregularity]) -> Verdict:
    """Returns the verdict whose colour the headline has."""
    has_failed = any(entry.verdict is Verdict.FAILED for entry in summary.services)
    has_missed = any(drill.timeliness == "missed" for drill in summary.scheduled)
    has_damage = summary.damaged or any(index.problems for index in summary.indexes)
    if has_failed or has_missed or has_damage or summary.restores.still_failing:
        return Verdict.FAILED

    if found or _shortfalls(summary) or not summary.has_ended:
        return Verdict.INCONCLUSIVE
    return Verdict.PASSED


def _split(found: list[Irregularity]) -> tuple[list[Irregularity], list[Irregularity]]:
    """Returns those for the first page, and the rest. Many of one kind do not push another kind off that page."""
    seen: Counter[str] = Counter()
    ranks = []
    for position, entry in enumerate(found):
        seen[entry.kind] += 1
        ranks.append((seen[entry.kind], position))

    chosen: set[int] = set()
    lines = 0
    for _, position in sorted(ranks):
        lines += math.ceil(len(found[position].text) / _LINE_LENGTH)
        if chosen and lines > _FIRST_PAGE_LINES:
            break
        chosen.add(position)

    first_page = [entry for position, entry in enumerate(found) if position in chosen]
    rest = [entry for position, entry in enumerate(found) if position not in chosen]
    return first_page, rest


def _environment(run: DrillResult) -> str:
    """Says where a drill ran, such as ``prod (in use)``."""
    if not run.intact:
        return "unknown"
    if run.plan.type == "tabletop":
        return "tabletop, no cluster"

    clusters = []
    for name, facts in run.clusters.items():
        nodes = cluster_facts.nodes_of(facts)
        if nodes == "simulated":
            clusters.append(f"{name} (test cluster, simulated nodes)")
        elif is_test_cluster(facts):
            clusters.append(f"{name} (test cluster)")
        elif nodes == "mixed":
            clusters.append(f"{name} (in use, some simulated nodes)")
        elif facts.get("made") is False:
            clusters.append(f"{name} (in use)")
        else:
            clusters.append(f"{name} (not described)")
    return ", ".join(clusters) or "no cluster recorded"


def _evidence_by_control(summary: Summary, mapping: ControlMapping) -> dict[str, list[DrillResult]]:
    evidence: dict[str, list[DrillResult]] = {control.id: [] for control in mapping.controls}
    for run in filter(history.carried_out, summary.runs):
        for control in mapping.of(run):
            evidence[control.id].append(run)
    return evidence


def _predicate(
    summary: Summary, contents: PeriodFiles, found: list[Irregularity]
) -> dict[str, Any]:
    """Returns what the Statement attests: the figures of the first page, and the head of each record and index."""
    damaged = dict(contents.damaged_attachments)
    for path, reason in summary.damaged.items():
        damaged[contents.names.get(path, str(path))] = reason
    for path in sorted(summary.nights.damaged_reports):
        damaged[contents.names.get(path, str(path))] = "it is not the report that the index lists"
    for index in summary.indexes:
        if index.problems:
            damaged[contents.names[index.store]] = index.problems[0]

    sentences = [
        f"Evidence for {summary.period}. {_headline(summary, found)}.",
        period_answers.services(summary),
        period_answers.schedule(summary),
        period_answers.restores(summary),
        period_answers.nights(summary),
        period_answers.coverage(summary),
        period_answers.indexes(summary),
    ]
    timeliness = Counter(drill.timeliness for drill in summary.scheduled)
    weakness_states = Counter(entry.state for entry in summary.weaknesses)
    return {
        "summary": " ".join(filter(None, sentences)),
        "period": {
            "first": str(summary.period.first),
            "last": str(summary.period.last),
            "asOf": str(summary.day),
        },
        "services": {entry.service.name: str(entry.verdict) for entry in summary.services},
        "drills": dict(timeliness),
        "weaknesses": dict(weakness_states),
        "nights": {"checked": summary.nights.checked(), "total": len(summary.nights.days)},
        "irregularities": [Redactor().text(str(entry)) for entry in found],
        "restores": [asdict(restore) for restore in summary.restores.rows],
        "records": contents.records,
        "indexes": contents.indexes,
        "damaged": damaged,
        "omitted": contents.omitted,
        "withheld": None,
    }
