"""Compares the loss of each zone, and the drain of all nodes, before and after a change."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding, Location
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.whatif import outcomes, scenarios, sweep, verdicts
from pytest_k8sha.whatif.change import baseline
from pytest_k8sha.whatif.change.effects import harmful
from pytest_k8sha.whatif.findings import REMEDIES
from pytest_k8sha.whatif.next_pods import PLACEMENT_FIELDS

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.whatif.change.states import Rehearsal, State

_RANK = {Verdict.PASSED: 0, Verdict.INCONCLUSIVE: 1, Verdict.FAILED: 2}
_HEALTHY = (0, False)
"""The start of the `_severity` of a workload that recovers."""


def effects(rehearsal: Rehearsal, journal: Journal) -> Iterator[Finding]:
    """Yields the workloads that survive the loss of a zone less well, and the objects that newly block a drain."""
    zones = scenarios.survivable_zones(rehearsal.before.snapshot)
    if not zones:
        yield Finding.skipped("the loss of a zone", "the cluster has fewer than 2 zones")
    if rehearsal.after is rehearsal.before:
        return

    old = rehearsal.before.source
    new = rehearsal.after.source
    upgrade = scenarios.upgrade(rehearsal.before.snapshot)
    upgrade = replace(upgrade, counted_budgets=baseline.unaffected_budgets(old, new))
    *losses, drain = sweep.rehearse(
        rehearsal.after.snapshot, [*zones, upgrade], journal, rehearsal.copy
    )

    # A scenario runs on the earlier objects only if its outcome may have been better there.
    losses_may_be_worse = not all(
        baseline.loss_was_no_better(old, new, outcome.scenario, effect)
        for outcome, effect in _worst(losses).values()
    )
    drain_may_be_worse = not all(
        blocker.handled or baseline.blocked_before(old, new, blocker) for blocker in drain.blockers
    )

    earlier_losses = None
    blockers = []
    with closing(sweep.Sweep(rehearsal.before.snapshot, journal, rehearsal.copy)) as before:
        if losses_may_be_worse:
            earlier_losses = [before.run(zone) for zone in zones]
        if drain_may_be_worse:
            blockers = list(new_blockers(before.run(upgrade), drain))

    yield from _zones(rehearsal, earlier_losses, losses)
    yield from blockers


def new_blockers(
    before: outcomes.ScenarioOutcome, after: outcomes.ScenarioOutcome
) -> Iterator[Finding]:
    """Yields the objects that block a drain only after the change, or that block it for certain only then."""
    for blocker in after.blockers:
        if blocker.handled:
            continue

        earlier = [
            old for old in before.blockers if old.subject == blocker.subject and not old.handled
        ]
        if any(blocker.condition or not old.condition for old in earlier):
            continue

        text = f"it now blocks the drain of {blocker.node}: {blocker.cause.text}"
        unless = f"the drain continues if {blocker.condition}" if blocker.condition else ""
        remedy = blocker.cause.remedy or REMEDIES.get(blocker.cause.code, "")
        finding = harmful(blocker.subject, text, "blocks-drain", unless=unless, remedy=remedy)
        yield replace(finding, related=blocker.related, location=Location(blocker.field))


def _zones(
    rehearsal: Rehearsal,
    before: list[outcomes.ScenarioOutcome] | None,
    after: list[outcomes.ScenarioOutcome],
) -> Iterator[Finding]:
    """Compares the worst zone of each workload, since a rollout moves pods between zones.

    ``before`` is None if no loss can have been better before the change.
    """
    earlier = _worst(before or ())
    for workload, (outcome, effect) in _worst(after).items():
        old = earlier[workload][1] if workload in earlier else None
        old_rules = placement(rehearsal.before, workload)
        new_rules = placement(rehearsal.after, workload)

        is_interrupted = bool(old and old.lowest and not effect.lowest)
        old_severity = _severity(old)[:2] if old else _HEALTHY
        is_worse = is_interrupted or _severity(effect)[:2] > old_severity
        if before is None or not is_worse:
            if old_rules and new_rules and _is_spread(old_rules) and not _is_spread(new_rules):
                reason = (
                    "no rule spreads its pods any more, so the scheduler may put all into one zone"
                )
                yield Finding.inconclusive(workload, reason)
            continue

        detail = f"without {outcome.scenario.name}, it {verdicts.consequence(effect)}"
        if verdicts.verdict_of(effect) is Verdict.INCONCLUSIVE and not is_interrupted:
            yield Finding.inconclusive(workload, f"it may not survive the loss of a zone: {detail}")
            continue

        # With the same rules, it is chance where the new pods run, and whose pods are preempted.
        is_unlucky = not (effect.cause or effect.order_dependent) and old_rules == new_rules
        was_at_risk = effect.preempted and any(workload in loss.other_victims for loss in before)
        unless = ""
        if is_unlucky or was_at_risk:
            unless = "the scheduler may place its new pods differently"

        survives = "no longer survives" if old else "does not survive"
        text = f"it {survives} the loss of a zone: {detail}"
        yield harmful(workload, text, "zone-loss", unless=unless)


def _severity(effect: outcomes.WorkloadEffect) -> tuple[int, bool, int]:
    """Returns a key that sorts worse effects last: by verdict, then by no replica left, then by the lowest count."""
    return (
        _RANK[verdicts.verdict_of(effect)],
        not (effect.after or effect.order_dependent),
        -effect.lowest,
    )


def _worst(
    results: Iterable[outcomes.ScenarioOutcome],
) -> dict[str, tuple[outcomes.ScenarioOutcome, outcomes.WorkloadEffect]]:
    """Returns the worst effect on each workload, with the outcome that has it."""
    pairs = [(outcome, effect) for outcome in results for effect in outcome.effects.values()]
    worst_last = sorted(pairs, key=lambda pair: _severity(pair[1]))
    return {effect.workload: (outcome, effect) for outcome, effect in worst_last}


def placement(state: State, workload: str) -> Object:
    """Returns the number of a workload's pods and the rules that place them; empty if it has no pods."""
    replicas = state.replicas.get(workload)
    if not replicas:
        return {}
    fields = {key: replicas[0].template.get(key) for key in PLACEMENT_FIELDS}
    return {"replicas": len(replicas), **fields}


def _is_spread(placement: Object) -> bool:
    return bool(
        placement["topologySpreadConstraints"] or value_at(placement, "affinity.podAntiAffinity")
    )
