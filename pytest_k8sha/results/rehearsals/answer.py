"""The results of rehearsals as a list of sentences, the worst first."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, zip_longest
from typing import TYPE_CHECKING

from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.catalogue.check_index import check_with, prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.copies import REHEARSALS
from pytest_k8sha.results.dependencies.text import block_on_hang, depend_on
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.model import WORST_FIRST, ReportModel, Result, severity_rank
from pytest_k8sha.results.rehearsals import rows
from pytest_k8sha.results.shared_values import shared

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.finding import Finding

_ON_REQUEST = (*REHEARSALS, "AVL-UPG-")
_CHECKS = (*_ON_REQUEST, "AVL-STA-", "AVL-USE-", Tag.READS_ALL_KINDS)
_RECOVERY = (Tag.BACKUP_COVERAGE, "RST-CLU")
"""The checks that say what is missing to rebuild a lost cluster."""
_CLUSTER_LOSS = (Tag.STANDBY_REHEARSAL, Tag.STANDBY_CREDENTIALS, *_RECOVERY)
_OPEN = (Verdict.FAILED, Verdict.INCONCLUSIVE)
_COPY = "the copy"
"""The skipped subject under which checks list what a copy cannot know."""
_PRUNING = "pruning"
"""The subject of the row that says which objects a change may delete."""


@dataclass
class Sentence:
    """One statement of an answer, such as ``Without zone a, shop/web is down.``

    With ``losses``, ``statement`` is what follows from each of them.
    """

    verdict: Verdict
    statement: str
    losses: list[str] = field(default_factory=list)
    about: str = field(default="", compare=False)
    """The namespaced object that it is about, if the record says so."""

    @property
    def text(self) -> str:
        """The whole sentence. The losses of several single nodes are summarized."""
        names = list(dict.fromkeys(self.losses))
        nodes = [name.removeprefix("node ") for name in names if re.fullmatch(r"node \S+", name)]
        if len(nodes) > 1:
            names = [name for name in names if name.removeprefix("node ") not in nodes]
            names.append(f"any one of {len(nodes):,} nodes ({listed(nodes, 2)})")
        if names:
            return f"Without {' or '.join(names)}, {self.statement}."
        return f"{self.statement}."


@dataclass(frozen=True)
class WhatIfAnswer:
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

    @property
    def recovery_needs(self) -> list[rows.DependencyRow]:
        """The outage of each registry, webhook and other service that a restart depends on."""
        return [row for result in self.results for row in rows.dependencies(result)]

    @property
    def changed_fields(self) -> dict[str, list[str]]:
        """For each object that the change alters, a line for each field."""
        fields = (row for result in self.results for row in rows.fields(result))
        return grouped((row.subject, row.change) for row in fields)


@shared
def is_whole_run(model: ReportModel) -> bool:
    """Whether the run has only checks of `k8sha whatif`."""
    if loses_cluster(model):
        return True
    return _was_rehearsed(model.results) and all(
        result.check.startswith(prefixes_of(*_CHECKS)) for result in model.results
    )


@shared
def loses_cluster(model: ReportModel) -> bool:
    """Whether the run has the checks of `k8sha whatif --lose cluster`, and only checks of that command."""
    checks = {result.check for result in model.results}
    has_recovery = any(check.startswith(prefixes_of(*_RECOVERY)) for check in checks)
    is_whatif = all(check.startswith(prefixes_of(*_CHECKS, *_CLUSTER_LOSS)) for check in checks)
    return check_with(Tag.STANDBY_REHEARSAL) in checks and has_recovery and is_whatif


def answers(model: ReportModel) -> list[WhatIfAnswer]:
    """Returns an answer for each cluster with a rehearsal, starting with the most failures."""
    clusters = [cluster for cluster in model.clusters if _was_rehearsed(cluster.results)]
    checks = prefixes_of(*_CHECKS)
    if loses_cluster(model):
        clusters = [cluster for cluster in model.clusters if cluster.results]
        checks += prefixes_of(*_CLUSTER_LOSS)
    clusters.sort(key=lambda cluster: -cluster.totals.failed)

    by_cluster = []
    for cluster in clusters:
        results = [result for result in cluster.results if result.check.startswith(checks)]
        dependencies = model.dependencies.get(cluster.name)
        outages = [] if dependencies is None else _outages(results, dependencies)
        answer = WhatIfAnswer(
            cluster.name, results, _sentences(results), _unknown(results), outages
        )
        if answer.sentences or answer.unknown or _was_rehearsed(results):
            by_cluster.append(answer)
    return by_cluster


def _outages(results: Sequence[Result], dependencies: DependencyMap) -> list[str]:
    """Returns a sentence for each workload that goes down and that others depend on, most dependents first."""
    accepted: set[str] = set()
    for result in results:
        accepted.update(finding.subject for finding in result.findings if finding.accepted)

    sentences: dict[str, Sentence] = {}
    dependent_counts: dict[str, int] = {}
    for (action, scenario), down in _down_by_scenario(results).items():
        workloads = {row.workload for row in down}
        for row in down:
            if row.workload in accepted:
                continue
            dependents = dependencies.dependents(row.workload, workloads)
            blocked = dependencies.blocked_by(row.workload, workloads)
            if not dependents and not blocked:
                continue

            state = "is down" if row.verdict is Verdict.FAILED else "may be down"
            clauses = [f"{_opening(action, scenario)}{row.workload} {state}"]
            if dependents:
                clauses.append(depend_on(dependents))
            if blocked:
                clauses.append(block_on_hang(blocked))

            text = "; ".join(clauses)
            sentence = sentences.setdefault(text, Sentence(row.verdict, text))
            dependent_counts.setdefault(text, len(dependents))
            if action == "lose":
                sentence.losses.append(scenario)

    ordered = sorted(sentences, key=lambda text: -dependent_counts[text])
    return [sentences[text].text for text in ordered]


def _down_by_scenario(results: Sequence[Result]) -> dict[tuple[str, str], list[rows.EffectRow]]:
    """Returns the workloads that lose all of their replicas, by action and scenario."""
    down: dict[tuple[str, str], list[rows.EffectRow]] = {}
    for result in results:
        for row in rows.effects(result):
            if row.verdict in _OPEN and not row.blocker and row.before and not row.lowest:
                down.setdefault((row.action, row.scenario), []).append(row)
    return down


def _opening(action: str, scenario: str) -> str:
    """Returns the start of a sentence. A loss has none, since `Sentence.text` lists all losses with the same effect."""
    if action == "lose":
        return ""
    if action == "upgrade":
        return "After the upgrade, "
    return f"After draining {scenario}, "


def _was_rehearsed(results: Sequence[Result]) -> bool:
    """Whether a rehearsal or an upgrade check was evaluated."""
    return any(
        r.check.startswith(_ON_REQUEST) and r.verdict is not Verdict.NOT_EVALUATED for r in results
    )


def _sentences(results: Sequence[Result]) -> list[Sentence]:
    """Returns the sentences of all results, the worst verdict first. Equal statements are merged.

    The checks take turns, and so do the objects, so that one cause cannot fill a short list.
    """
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

    # A sentence ranks by how often its object was mentioned before. sorted() calls this once for each, in order.
    def rank(sentence: Sentence) -> tuple[int, int]:
        subject = sentence.about or text_subjects.topic_of(sentence.statement)
        mentions[subject] += 1
        return WORST_FIRST.index(sentence.verdict), mentions[subject]

    return sorted(filter(None, chain.from_iterable(zip_longest(*by_check))), key=rank)


def _of_result(result: Result) -> Iterator[Sentence]:
    """Yields the summaries of the scenarios, and the findings that they do not mention. Omits what is accepted."""
    findings = [finding for finding in result.findings if finding.verdict in _OPEN]
    scenarios = rows.scenarios(result)
    losses = {row.scenario for row in scenarios}

    summaries = _unaccepted_summaries(scenarios, findings)
    shares = _smallest_shares(result)
    for row in sorted(summaries, key=lambda row: shares.get(row.scenario, 0)):
        yield _sentence(row.verdict, row.summary, losses, row.subject)

    summarized = "\n".join(row.summary for row in summaries)
    is_cluster_loss = result.check.startswith(_CLUSTER_LOSS)
    if is_cluster_loss:
        findings.sort(key=lambda finding: finding.suggestion)

    for finding in findings:
        # In a result with scenarios, each of these findings describes its worst scenario.
        text = _with_subject(finding) if scenarios else f"{finding.subject}: {finding.seen}"
        if is_cluster_loss and finding.suggestion:
            text = f"Suggestion: {text}"
        sentence = _sentence(finding.verdict, text, losses, _namespaced_subject(finding))
        is_repeated = text_subjects.without_scenario_count(sentence.statement) in summarized
        if not finding.accepted and not is_repeated:
            yield sentence

    if result.verdict in _OPEN and not findings:
        yield _sentence(result.verdict, f"{result.check}: {result.reason}", losses)
    if result.verdict is Verdict.PASSED and scenarios:
        count = plural(len(scenarios), "scenario")
        names = listed([row.scenario for row in scenarios], 3)
        yield Sentence(Verdict.PASSED, f"Enough replicas remain or recover in {count}: {names}")

    # These have their own place in the answer.
    shown_elsewhere = {_PRUNING, *(row.subject for row in rows.fields(result))}
    for change in rows.changes(result):
        # The others are findings.
        if change.subject not in shown_elsewhere and change.verdict is Verdict.PASSED:
            yield _sentence(change.verdict, f"{change.subject}: {change.effect}", losses)


def _unaccepted_summaries(
    scenarios: Sequence[rows.ScenarioRow], findings: Sequence[Finding]
) -> list[rows.ScenarioRow]:
    """Returns the scenarios with a summary that is about no accepted subject."""
    accepted = {finding.subject for finding in findings if finding.accepted}
    # A summary does not show whether it concerns a subject such as "node capacity".
    for finding in findings:
        if finding.accepted and not _is_namespaced(finding):
            return []

    summaries = []
    for row in scenarios:
        objects = [row.subject] if row.subject else text_subjects.objects_in(row.summary)
        if row.summary and accepted.isdisjoint(objects):
            summaries.append(row)
    return summaries


def _is_namespaced(finding: Finding) -> bool:
    return text_subjects.namespaced_object(finding.object, finding.subject) is not None


def _namespaced_subject(finding: Finding) -> str:
    """Returns the subject of a finding if that is its namespaced object, and an empty string otherwise."""
    ref = finding.object
    if ref and ref.namespace and str(ref) == finding.subject:
        return finding.subject
    return ""


def _smallest_shares(result: Result) -> dict[str, float]:
    """Returns for each scenario the smallest share of its replicas that a workload has afterwards."""
    shares: dict[str, float] = {}
    for effect in rows.effects(result):
        share = effect.after / max(effect.before, 1)
        shares[effect.scenario] = min(shares.get(effect.scenario, 1), share)
    return shares


def _with_subject(finding: Finding) -> str:
    """Returns the observation about a scenario as a sentence, with the name of the object in place of "it"."""
    text = finding.seen[:1].upper() + finding.seen[1:]
    if text and "/" not in finding.subject:  # the text names the control plane or the nodes itself
        return text

    text, count = re.subn(r"(?<=[,:] )it(?= )", lambda _: finding.subject, text, count=1)
    return text if count else f"{finding.subject}: {finding.seen}"


def _sentence(verdict: Verdict, text: str, losses: set[str], about: str = "") -> Sentence:
    """Builds a sentence. If the text begins with ``Without LOSS, ``, the loss is kept apart so that it can be
    merged.
    """
    text = text.removesuffix(".")
    loss, _, statement = text.removeprefix("Without ").partition(", ")
    if loss in losses:
        return Sentence(verdict, statement, [loss], about)
    return Sentence(verdict, text, about=about)


def _unknown(results: Sequence[Result]) -> list[str]:
    """Lists what the checks skipped: first the pods that need attention, which have a code, then what no copy can
    know, then the rest."""
    skipped: list[Finding] = []
    for result in results:
        skipped += result.with_verdict(Verdict.NOT_EVALUATED)
    skipped.sort(key=lambda f: (f.code in {"", "scaled-to-zero"}, f.subject != _COPY))

    lines = []
    for reason, subjects in grouped((f.seen, f.subject) for f in skipped).items():
        names = list(dict.fromkeys(subjects))
        lines.append(reason if _COPY in names else f"{listed(names, 2)}: {reason}")
    return lines
