"""The results of rehearsals as a list of sentences, the worst first."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, zip_longest
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.reports.copies import REHEARSALS
from pytest_k8sha.reports.dependencies.text import depend_on
from pytest_k8sha.reports.labels import listed, plural
from pytest_k8sha.reports.legacy_findings import objects_in
from pytest_k8sha.reports.model import WORST_FIRST, Finding, ReportModel, Result, severity_rank
from pytest_k8sha.reports.whatif import rows

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap

_ON_REQUEST = (*REHEARSALS, "AVL-UPG-")
_CHECKS = (*_ON_REQUEST, "AVL-STA-")
_OPEN = (Verdict.FAILED, Verdict.INCONCLUSIVE)
_COPY = "the copy"
"""The skipped subject under which checks list what a copy cannot know."""
_PRUNING = "pruning"
"""The subject of the row that says which objects a change may delete."""
_SETTING = re.compile("without |after |the (upgrade|drain) ")
_WORST_OF = re.compile(r" \(worst of \d+ scenarios\)$")


@dataclass
class Sentence:
    """With ``losses``, ``statement`` is what follows from each of them."""

    verdict: Verdict
    statement: str
    losses: list[str] = field(default_factory=list)

    @property
    def text(self) -> str:
        names = list(dict.fromkeys(self.losses))
        nodes = [name.removeprefix("node ") for name in names if re.fullmatch(r"node \S+", name)]
        if len(nodes) > 1:
            names = [name for name in names if name.removeprefix("node ") not in nodes]
            names.append(f"any one of {len(nodes):,} nodes ({listed(nodes, 2)})")
        if names:
            return f"Without {' or '.join(names)}, {self.statement}."
        return f"{self.statement}."


@dataclass(frozen=True)
class Answer:
    """The answer for one cluster. ``unknown`` is what the checks skipped, in the order of `_unknown`."""

    cluster: str
    results: list[Result]
    sentences: list[Sentence]
    unknown: list[str]
    outages: list[str] = field(default_factory=list)
    """A sentence for each workload that goes down and that others depend on, the one with the most dependents first."""

    @property
    def scope(self) -> str:
        """Which objects the change may delete. Empty without a change."""
        changes = (change for result in self.results for change in rows.changes(result))
        return next(
            (f"Pruning: {change.effect}" for change in changes if change.subject == _PRUNING), ""
        )


def is_whole_run(model: ReportModel) -> bool:
    """Whether the run has only checks of `k8sha whatif`."""
    return _was_rehearsed(model.results) and all(
        result.check.startswith(_CHECKS) for result in model.results
    )


def answers(model: ReportModel) -> list[Answer]:
    """Returns an answer for each cluster with a rehearsal, starting with the most failures."""
    clusters = sorted(
        (c for c in model.clusters if _was_rehearsed(c.results)), key=lambda c: -c.totals.failed
    )
    by_cluster = {
        c.name: [result for result in c.results if result.check.startswith(_CHECKS)]
        for c in clusters
    }
    outages = {
        name: _outages(by_cluster[name], m)
        for name, m in model.dependencies.items()
        if name in by_cluster
    }
    return [
        Answer(name, r, _sentences(r), _unknown(r), outages.get(name, []))
        for name, r in by_cluster.items()
    ]


def _outages(results: Sequence[Result], dependencies: DependencyMap) -> list[str]:
    accepted = {
        finding.subject for result in results for finding in result.findings if finding.accepted
    }
    effects = (
        row
        for result in results
        for row in rows.effects(result)
        if row.verdict in _OPEN and not row.blocker
    )
    outages = grouped(
        ((row.action, row.scenario), row) for row in effects if row.before and not row.lowest
    )
    merged: dict[str, tuple[int, Sentence]] = {}
    for (action, scenario), down in outages.items():
        start = {"lose": "", "upgrade": "After the upgrade, "}.get(
            action, f"After draining {scenario}, "
        )
        workloads = {row.workload for row in down}
        for row in down:
            if row.workload not in accepted and (
                dependents := dependencies.dependents(row.workload, workloads)
            ):
                state = "is down" if row.verdict is Verdict.FAILED else "may be down"
                text = f"{start}{row.workload} {state}; {depend_on(dependents)}"
                _, sentence = merged.setdefault(
                    text, (-len(dependents), Sentence(row.verdict, text))
                )
                sentence.losses += [] if start else [scenario]

    return [sentence.text for _, sentence in sorted(merged.values(), key=lambda pair: pair[0])]


def _was_rehearsed(results: Sequence[Result]) -> bool:
    return any(
        r.check.startswith(_ON_REQUEST) and r.verdict is not Verdict.NOT_EVALUATED for r in results
    )


def _sentences(results: Sequence[Result]) -> list[Sentence]:
    """The checks take turns, and so do the objects, so that one cause cannot fill a short list."""
    merged: dict[tuple[Verdict, str], Sentence] = {}
    by_check: list[list[Sentence]] = []
    for result in sorted(
        results, key=lambda r: (rows.SCENARIOS not in r.tables, -severity_rank(r.severity))
    ):
        by_check.append([])
        for sentence in _of_result(result):
            first = merged.setdefault((sentence.verdict, sentence.statement), sentence)
            if first is sentence:
                by_check[-1].append(sentence)
            else:
                first.losses += sentence.losses

    mentions = Counter[str]()

    def rank(sentence: Sentence) -> tuple[int, int]:
        subject = next(iter(objects_in(sentence.statement)), re.sub(r"\d+", "", sentence.statement))
        mentions[subject] += 1
        return WORST_FIRST.index(sentence.verdict), mentions[subject]

    return sorted(filter(None, chain.from_iterable(zip_longest(*by_check))), key=rank)


def _of_result(result: Result) -> Iterator[Sentence]:
    """Yields the summaries of the scenarios, and the findings that they do not mention. Omits what is accepted."""
    findings = [finding for finding in result.findings if finding.verdict in _OPEN]
    scenarios = rows.scenarios(result)
    accepted = {finding.subject for finding in findings if finding.accepted}
    # A summary does not show whether it concerns a subject such as "node capacity".
    usable = scenarios if all(map(objects_in, accepted)) else []
    summaries = [
        row for row in usable if row.summary and accepted.isdisjoint(objects_in(row.summary))
    ]
    losses = {row.scenario for row in scenarios}
    remaining: dict[str, float] = {}
    for effect in rows.effects(result):
        remaining[effect.scenario] = min(
            remaining.get(effect.scenario, 1), effect.after / max(effect.before, 1)
        )

    for row in sorted(summaries, key=lambda row: remaining.get(row.scenario, 0)):
        yield _sentence(row.verdict, row.summary, losses)

    summarized = "\n".join(row.summary for row in summaries)
    for finding in findings:
        sentence = _sentence(finding.verdict, _text(finding, has_scenario=bool(scenarios)), losses)
        if not finding.accepted and _WORST_OF.sub("", sentence.statement) not in summarized:
            yield sentence

    if result.verdict in _OPEN and not findings:
        yield _sentence(result.verdict, f"{result.check}: {result.reason}", losses)
    if result.verdict is Verdict.PASSED and scenarios:
        names = listed([row.scenario for row in scenarios], 3)
        yield Sentence(
            Verdict.PASSED, f"No finding in {plural(len(scenarios), 'scenario')}: {names}"
        )

    for change in rows.changes(result):
        # The others are findings.
        if change.subject != _PRUNING and change.verdict is Verdict.PASSED:
            yield _sentence(change.verdict, f"{change.subject}: {change.effect}", losses)


def _text(finding: Finding, *, has_scenario: bool) -> str:
    if has_scenario and _SETTING.match(finding.seen):
        text = finding.seen[0].upper() + finding.seen[1:]
        if "/" not in finding.subject:
            return text
        text, count = re.subn(r"(?<=[,:] )it(?= )", lambda _: finding.subject, text, count=1)
        if count:
            return text

    return f"{finding.subject}: {finding.seen}"


def _sentence(verdict: Verdict, text: str, losses: set[str]) -> Sentence:
    text = text.removesuffix(".")
    loss, _, statement = text.removeprefix("Without ").partition(", ")
    if loss in losses:
        return Sentence(verdict, statement, [loss])
    return Sentence(verdict, text)


def _unknown(results: Sequence[Result]) -> list[str]:
    """First the pods that need attention, which have a code, then what no copy can know, then the rest."""
    reasons: dict[str, dict[str, None]] = {}
    skipped = [
        finding for result in results for finding in result.with_verdict(Verdict.NOT_EVALUATED)
    ]
    for finding in sorted(
        skipped, key=lambda f: (f.code in {"", "scaled-to-zero"}, f.subject != _COPY)
    ):
        reasons.setdefault(finding.seen, {})[finding.subject] = None
    return [
        reason if _COPY in names else f"{listed([*names], 2)}: {reason}"
        for reason, names in reasons.items()
    ]
