"""Predicts a fault with the sweep, inflicts it on the source, and compares the two by workload."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.kube.list_cache import Snapshot
from pytest_k8sha.clusters.providers.twin import reader
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.whatif import sweep
from pytest_k8sha.whatif.outcomes import Effect, Outcome, Scenario
from tests.integration.whatif.random_setups import SetUp
from tests.integration.whatif.real_faults import LiveSetUp, Observation

ACTIONS = {"drain": "drain", "upgrade": "upgrade", "node": "lose", "zone": "lose"}


@dataclass
class Comparison:
    """One workload in one fault. ``predicted`` and ``actual`` are the replicas that it loses for good, and whether its
    budget blocks."""

    setup: SetUp
    fault: str
    workload: str
    effect: Effect | None
    predicted: tuple[int, bool]
    actual: tuple[int, bool]
    may_be_preempted: bool

    @property
    def agrees(self) -> bool:
        return self.predicted == self.actual

    @property
    def order_dependent(self) -> bool:
        return self.may_be_preempted or bool(self.effect and self.effect.order_dependent)

    @property
    def must_agree(self) -> bool:
        """Where the set-up leaves a choice, even two real trials can differ, so the result is only counted."""
        return not self.order_dependent and self.setup.leaves_no_choice(self.workload, self.fault)

    def __str__(self) -> str:
        return (
            f"seed {self.setup.seed} ({self.setup.style}, spare quota {self.setup.spare_quota}), {self.fault}, "
            f"{self.workload} {self.setup.traits[self.workload]}: (lost, blocks) predicted {self.predicted}, "
            f"actual {self.actual}; cause: {self.effect.cause.code if self.effect and self.effect.cause else 'none'}"
        )


def compare(
    client: Client, journal: Journal, fault: str, targets: Mapping[LiveSetUp, tuple[str, ...]]
) -> list[Comparison]:
    """Hits the given nodes of all set-ups at the same time. The sweep sees only the snapshot from before."""
    action = ACTIONS[fault]
    with ThreadPoolExecutor(len(targets)) as pool:
        before = list(pool.map(LiveSetUp.prepare, targets))
        snapshot = reader.read(Snapshot(client), "source")
        observations = pool.map(getattr(LiveSetUp, action), targets, targets.values())
        scenarios = [Scenario(action, f"{fault} {'+'.join(nodes)}", nodes) for nodes in targets.values()]
        trials = zip(targets, before, sweep.rehearse(snapshot, scenarios, journal), observations, strict=True)
        return [row for live, *results in trials for row in _by_workload(live.setup, fault, *results)]


def _by_workload(
    setup: SetUp, fault: str, before: Counter[str], outcome: Outcome, observed: Observation
) -> Iterator[Comparison]:
    """Leaves out the workloads that the fault touches neither in the prediction nor in the source."""
    for name, (kind, *_) in setup.traits.items():
        effect = outcome.effects.get(subject := f"{kind} {setup.namespace}/{name}")
        assert not effect or effect.before == before[name], effect
        blocks = any(f" {setup.namespace}/{name}-" in blocker.subject for blocker in outcome.blockers)
        predicted = (effect.before - effect.after if effect else 0, blocks)
        actual = (before[name] - observed.ready[name], name in observed.blocked)
        if effect or any(predicted + actual):
            yield Comparison(setup, fault, name, effect, predicted, actual, subject in outcome.other_victims)


def summary(comparisons: Sequence[Comparison]) -> str:
    """The figures, and every disagreement that the sweep did not mark as order-dependent."""
    lines = [f"{len({row.setup.seed for row in comparisons})} set-ups; affected workloads that agree:"]
    for fault in (*ACTIONS, "all"):
        rows = [row for row in comparisons if fault in {row.fault, "all"}]
        firm = [row for row in rows if not row.order_dependent]
        groups = {
            "not marked": firm,
            "of these, asserted": [row for row in firm if row.must_agree],
            "lose replicas": [row for row in firm if row.actual[0]],
            "block": [row for row in firm if row.actual[1]],
            "marked order-dependent": [row for row in rows if row.order_dependent],
        }
        counts = (f"{name} {sum(row.agrees for row in group)}/{len(group)}" for name, group in groups.items())
        lines.append(f"{fault}: {'; '.join(counts)}")
    return "\n".join([*lines, *(str(row) for row in comparisons if not (row.agrees or row.order_dependent))])
