"""Compares the loss of each zone, and the drain of all nodes, before and after a change."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import value_at
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.whatif import outcomes, scenarios, sweep, verdicts
from pytest_k8sha.whatif.change.effects import Effect, harmful, skipped, unknown
from pytest_k8sha.whatif.findings import REMEDIES

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.whatif.change.states import Rehearsal, State

_RANK = {Verdict.PASSED: 0, Verdict.INCONCLUSIVE: 1, Verdict.FAILED: 2}
_HEALTHY = (0, False)
"""The start of the `_severity` of a workload that recovers."""
_PLACEMENT = ("affinity", "nodeSelector", "tolerations", "topologySpreadConstraints")


def effects(rehearsal: Rehearsal, journal: Journal) -> Iterator[Effect]:
    zones = scenarios.zones(rehearsal.before.snapshot)
    if len(zones) < 2:
        yield skipped("the loss of a zone", "the cluster has fewer than 2 zones")
        zones = []
    if rehearsal.after is rehearsal.before:
        return

    upgrade = scenarios.upgrade(rehearsal.before.snapshot)
    *losses, drain = sweep.rehearse(
        rehearsal.after.snapshot, [*zones, upgrade], journal, rehearsal.copy
    )
    # A scenario that causes no problem after the change cannot be worse than before it.
    has_outage = any(
        _severity(e)[:2] > _HEALTHY or not e.lowest
        for loss in losses
        for e in loss.effects.values()
    )
    is_blocked = not all(blocker.handled for blocker in drain.blockers)
    with closing(sweep.Sweep(rehearsal.before.snapshot, journal, rehearsal.copy)) as before:
        earlier_losses = [before.run(zone) for zone in zones if has_outage]
        blockers = list(new_blockers(before.run(upgrade), drain)) if is_blocked else []

    yield from _zones(rehearsal, earlier_losses, losses)
    yield from blockers


def new_blockers(before: outcomes.Outcome, after: outcomes.Outcome) -> Iterator[Effect]:
    for blocker in after.blockers:
        earlier = [
            old for old in before.blockers if old.subject == blocker.subject and not old.handled
        ]
        if not blocker.handled and not any(
            blocker.condition or not old.condition for old in earlier
        ):
            text = f"it now blocks the drain of {blocker.node}: {blocker.cause.text}"
            unless = blocker.condition and f"the drain continues if {blocker.condition}"
            remedy = blocker.cause.remedy or REMEDIES.get(blocker.cause.code, "")
            effect = harmful(blocker.subject, text, "blocks-drain", unless=unless, remedy=remedy)
            yield effect._replace(related=blocker.related, field=blocker.field)


def _zones(
    rehearsal: Rehearsal, before: list[outcomes.Outcome], after: list[outcomes.Outcome]
) -> Iterator[Effect]:
    """Compares the worst zone of each workload, since a rollout moves pods between zones."""
    earlier = _worst(before)
    for workload, (outcome, effect) in _worst(after).items():
        old = earlier[workload][1] if workload in earlier else None
        is_interrupted = bool(old and old.lowest and not effect.lowest)
        placements = placement(rehearsal.before, workload), placement(rehearsal.after, workload)
        if not is_interrupted and _severity(effect)[:2] <= (
            _severity(old)[:2] if old else _HEALTHY
        ):
            if all(placements) and _is_spread(placements[0]) and not _is_spread(placements[1]):
                yield unknown(
                    workload,
                    "no rule spreads its pods any more, so the scheduler may put all into one zone",
                )
            continue

        detail = f"without {outcome.scenario.name}, it {verdicts.consequence(effect)}"
        if verdicts.verdict_of(effect) is Verdict.INCONCLUSIVE and not is_interrupted:
            yield unknown(workload, f"it may not survive the loss of a zone: {detail}")
            continue

        is_chance = not (effect.cause or effect.order_dependent) and placements[0] == placements[1]
        is_chance |= effect.preempted and any(workload in trial.other_victims for trial in before)
        text = (
            f"it {'no longer survives' if old else 'does not survive'} the loss of a zone: {detail}"
        )
        unless = "the scheduler may place its new pods differently" if is_chance else ""
        yield harmful(workload, text, "zone-loss", unless=unless)


def _severity(effect: outcomes.Effect) -> tuple[int, bool, int]:
    return (
        _RANK[verdicts.verdict_of(effect)],
        not (effect.after or effect.order_dependent),
        -effect.lowest,
    )


def _worst(
    results: Iterable[outcomes.Outcome],
) -> dict[str, tuple[outcomes.Outcome, outcomes.Effect]]:
    pairs = [(outcome, effect) for outcome in results for effect in outcome.effects.values()]
    return {pair[1].workload: pair for pair in sorted(pairs, key=lambda pair: _severity(pair[1]))}


def placement(state: State, workload: str) -> Object:
    replicas = state.replicas.get(workload)
    if not replicas:
        return {}
    return {"replicas": len(replicas), **{key: replicas[0].template.get(key) for key in _PLACEMENT}}


def _is_spread(placement: Object) -> bool:
    return bool(
        placement["topologySpreadConstraints"] or value_at(placement, "affinity.podAntiAffinity")
    )
