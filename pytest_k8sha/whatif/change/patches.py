"""Applies the patches of a run to a copy, and finds out what each of them improves and what it makes worse."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.definitions import with_schemas
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.whatif import scenarios, sweep
from pytest_k8sha.whatif.change import (
    baseline,
    endpoints,
    rehearsal,
    resilience,
    rollouts,
    settling,
)
from pytest_k8sha.whatif.change.applying import Applier
from pytest_k8sha.whatif.change.effects import harmful
from pytest_k8sha.whatif.change.manifests import schema_groups
from pytest_k8sha.whatif.change.pruning import Pruning
from pytest_k8sha.whatif.change.states import Rehearsal, State

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.fix import Change, Fix
    from pytest_k8sha.whatif.outcomes import Scenario, ScenarioOutcome
    from pytest_k8sha.whatif.rehearsals import Rehearsals
    from pytest_k8sha.whatif.replicas import Source

_UPGRADE = "an upgrade"
_ADMISSION_KINDS = {"Namespace", "ResourceQuota", "LimitRange"}
_Replicas = dict[tuple[str, str], tuple[int, int]]
"""By event and workload: the fewest ready replicas during the event, and after it."""


@dataclass
class Trial:
    """A patch, the objects whose problems it fixes, and what the rehearsal showed."""

    fix: Fix
    objects: frozenset[str] = frozenset()
    placing_fixes: int = 0
    """How many of the fixes that it combines place pods."""
    effects: list[Finding] = field(default_factory=list)
    """The failed and inconclusive effects that it causes."""
    shared_effects: list[Finding] = field(default_factory=list)
    """The failed effects on other objects, which it causes alone or together with other patches."""
    drain_gain: str = ""
    """How it improves an upgrade, as a sentence; empty if it does not."""
    loss_gain: str = ""
    """How it improves the loss of a zone or node, as a sentence; empty if it does not."""

    @property
    def failure(self) -> Finding | None:
        """The first failed effect, if there is one."""
        return next((effect for effect in self.effects if effect.verdict is Verdict.FAILED), None)

    @cached_property
    def targets(self) -> set[str]:
        """The names of the objects that the patch changes."""
        return {str(Key.of_change(change)) for change in self.fix.changes}


def places_pods(fix: Fix) -> bool:
    """Whether it changes the number of pods, or the nodes that they get."""
    paths = "spec.replicas", "spec.minReplicas", "spec.template.spec.topologySpreadConstraints"
    return any(value_at(change.body, path) for change in fix.changes for path in paths)


class PatchRehearsal:
    """Rehearses patches on the copy of ``rehearsals``, which each `run` resets. The cluster itself is only read."""

    def __init__(self, cluster: Cluster, rehearsals: Rehearsals) -> None:
        self._cluster = cluster
        self._rehearsals = rehearsals
        self._unpatched: sweep.Sweep | None = None

    def run[T](self, trials: Sequence[Trial], inspect: Callable[[Cluster], T]) -> T:
        """Applies the patches in order, and records what each causes. Returns ``inspect`` of the patched copy."""
        keys = [Key.of_change(change) for trial in trials for change in trial.fix.changes]
        groups = schema_groups(keys)
        source = with_schemas(self._rehearsals.changeable_snapshot, groups)
        twin = rehearsal.writable(self._cluster, self._rehearsals.reset(groups))

        result = _apply(twin, source, trials)
        inspection = inspect(twin)

        effects = [*rollouts.effects(result), *endpoints.effects(result)]
        effects += self._losses_and_drains(result, trials)
        for effect in effects:
            if effect.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
                _attribute(effect, trials, result.after)
        return inspection

    def _losses_and_drains(self, result: Rehearsal, trials: Sequence[Trial]) -> list[Finding]:
        """Compares the scenarios with and without the patches. Returns what gets worse."""
        selected = _scenarios_that_can_differ(result)
        if not selected:
            return []

        # The drain without patches asks the eviction API about every budget. Those that no patch affects are counted.
        *losses, upgrade = selected
        counted = baseline.unaffected_budgets(result.before.source, result.after.source)
        with closing(self._rehearsals.after_change(result.after.snapshot)) as patched:
            after = [patched.run(loss) for loss in losses]
            after.append(patched.run(replace(upgrade, counted_budgets=counted)))

        with closing(self._sweep_without_patches(result.before)) as unpatched:
            before = [unpatched.run(scenario) for scenario in selected]

        return compare(result, before, after, trials)

    def _sweep_without_patches(self, before: State) -> sweep.Sweep:
        """Returns the sweep of the checks, which has the outcomes already, unless the copy has moved their pods."""
        of_checks = self._rehearsals.sweep
        if _pods(of_checks.source) == _pods(before.source):
            return of_checks

        # A rollout was in progress in the cluster, and the controllers of the copy have finished it.
        self._unpatched = self._unpatched or sweep.Sweep(before.snapshot, self._rehearsals.journal)
        self._unpatched.used = of_checks.used
        return self._unpatched


def _apply(twin: Cluster, source: ClusterSnapshot, trials: Sequence[Trial]) -> Rehearsal:
    """Applies the patches, and waits for their rollouts. A patch stops at the first change that fails."""
    before = rehearsal.read_state(twin, source)
    applier = Applier(twin.client, source, {}, (), ())
    result = Rehearsal(before, before, Pruning("", [], []), changed=applier.changed)
    workloads = settling.Progress(twin.client).objects

    applied: list[Change] = []
    for trial in trials:
        for change in trial.fix.changes:
            if change in applied:
                continue

            trial.effects += applier.change(change)
            applied.append(change)
            if trial.failure is not None:
                break

    rehearsal.settle(twin, source, result, workloads)
    return result


def _scenarios_that_can_differ(result: Rehearsal) -> list[Scenario]:
    """Returns the scenarios whose outcome the patches can change. The last one is the upgrade."""
    changes_pods = any(
        key.group == "apps" or key.kind in _ADMISSION_KINDS for key in result.changed
    )
    changes_budgets = any(key.group == "policy" for key in result.changed)
    if not (changes_pods or changes_budgets):
        return []

    snapshot = result.before.snapshot
    upgrade = scenarios.upgrade(snapshot)
    # No budget delays the loss of a node, but the scheduler considers budgets when it chooses whom to preempt.
    priorities = {replica.priority for replica in result.before.source.replicas}
    if not changes_pods and len(priorities) <= 1:
        return [upgrade]

    return [*scenarios.survivable_zones(snapshot), *scenarios.nodes(snapshot), upgrade]


def _pods(source: Source) -> set[object]:
    """Returns what tells whether two sources have the same pods in the same places."""
    return {(r.pod["metadata"]["uid"], r.workload, r.node, r.ready) for r in source.replicas}


def compare(
    result: Rehearsal,
    before: list[ScenarioOutcome],
    after: list[ScenarioOutcome],
    trials: Sequence[Trial],
) -> list[Finding]:
    """Sets the gains of the patches, and returns what gets worse. The last outcome is that of the upgrade."""
    old = _replicas(result.before, before)
    new = _replicas(result.after, after)
    _set_drain_gains(before[-1], after[-1], trials)

    for (event, workload), (lowest, _) in new.items():
        if event == _UPGRADE or (event, workload) not in old:
            continue

        was_lowest, _ = old[event, workload]
        if lowest > was_lowest:
            ready = result.after.source.ready[workload]
            gain = f"{event} leaves {lowest} of {ready} replicas ready, instead of {was_lowest}"
            for trial in _owners(workload, (), trials):
                trial.loss_gain = trial.loss_gain or gain

    return [*_fewer_replicas(result, old, new), *resilience.new_blockers(before[-1], after[-1])]


def _set_drain_gains(
    before: ScenarioOutcome, after: ScenarioOutcome, trials: Sequence[Trial]
) -> None:
    earlier = [blocker for blocker in before.blockers if not blocker.handled]
    remaining = {blocker.subject for blocker in after.blockers if not blocker.handled}

    # A patch gets the whole credit only if its blocker was the only one.
    gain = "it no longer stops the upgrade"
    if len(earlier) == 1 and not remaining:
        gain = "the upgrade finishes"

    for blocker in earlier:
        if blocker.subject not in remaining:
            for trial in _owners(blocker.subject, blocker.related, trials):
                trial.drain_gain = gain


def _replicas(state: State, outcomes: Sequence[ScenarioOutcome]) -> _Replicas:
    """Returns the fewest ready replicas of each workload for each type of event.

    Takes the worst zone and the worst node, since a rollout moves pods. Zones come first.
    """
    by_event = grouped((_event_of(outcome), outcome) for outcome in outcomes)
    result: _Replicas = {}
    for event, group in by_event.items():
        for workload, ready in state.source.ready.items():
            result[event, workload] = (ready, ready)

        for outcome in group:
            for effect in outcome.effects.values():
                key = (event, effect.workload)
                lowest, after = result[key]
                result[key] = (min(lowest, effect.lowest), min(after, effect.remaining))
    return result


def _event_of(outcome: ScenarioOutcome) -> str:
    if outcome.scenario.action != "lose":
        return _UPGRADE
    return "the loss of a node" if outcome.scenario.by_node_name else "the loss of a zone"


def _fewer_replicas(result: Rehearsal, old: _Replicas, new: _Replicas) -> Iterator[Finding]:
    """Yields the workloads that keep fewer ready replicas in an event than without the patches.

    A workload whose rules of placement are unchanged may share a zone after any rollout, so that does not count.
    """
    for (event, workload), (lowest, after) in new.items():
        was_lowest, was_after = old.get((event, workload), (0, 0))
        placement = resilience.placement(result.after, workload)
        has_new_placement = placement != resilience.placement(result.before, workload)
        if after < was_after:
            text = f"it has {after} ready replicas after {event}, instead of {was_after}"
            yield harmful(workload, text, "worse")
        elif has_new_placement and was_lowest and not lowest:
            text = f"it has no ready replica during {event}, instead of {was_lowest}"
            yield harmful(workload, text, "worse")


def _attribute(finding: Finding, trials: Sequence[Trial], after: State) -> None:
    """Gives a finding to the patches that cause it.

    Those are the patches of its object, unless admission rejects its pods and a patch changed the rules of its
    namespace. If no patch is for the object, all patches that may take its room share a failure.
    """
    policies = _changing_admission(finding.object, trials)
    if policies and finding.subject in after.rejections:
        causes = policies[-1:]
    else:
        causes = _owners(finding.subject, finding.related, trials)

    for trial in causes:
        trial.effects.append(finding)
    if causes or not finding.is_failed:
        return

    nodes = _nodes(after, [finding.subject, *map(str, finding.related)])
    rivals = []
    for trial in trials:
        if places_pods(trial.fix) and nodes & _nodes(after, trial.targets | trial.objects):
            rivals.append(trial)

    for trial in rivals or policies or trials:
        trial.shared_effects.append(finding)


def _changing_admission(ref: ObjectRef | None, trials: Sequence[Trial]) -> list[Trial]:
    """Returns the patch of each change to the admission rules of an object's namespace."""
    if ref is None:
        return []

    found = []
    for trial in trials:
        for change in trial.fix.changes:
            namespace = change.namespace or change.name
            if change.kind in _ADMISSION_KINDS and namespace == ref.namespace:
                found.append(trial)
    return found


def _owners(subject: str, related: Iterable[object], trials: Sequence[Trial]) -> list[Trial]:
    """Returns the patches of an object, or else those for its problems or for the workloads that it selects."""
    direct = [trial for trial in trials if subject in trial.targets]
    if direct:
        return direct

    names = {subject, *map(str, related)}
    return [trial for trial in trials if names & (trial.targets | trial.objects)]


def _nodes(state: State, workloads: Iterable[str]) -> set[str]:
    """Returns the nodes on which any of the workloads may run."""
    source = state.source
    nodes: set[str] = set()
    for workload in workloads:
        for replica in state.replicas.get(workload, ()):
            nodes |= source.nodes_for(replica)
    return nodes
