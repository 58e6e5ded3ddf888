"""Predicts a fault with the read-only rules and with a rehearsal, inflicts it on the source, and compares the three."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.clusters.providers.twin import provider, reader
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.whatif import sweep
from pytest_k8sha.whatif.change import settling
from pytest_k8sha.whatif.outcomes import Scenario, ScenarioOutcome, WorkloadEffect
from pytest_k8sha.whatif.replicas import Source
from tests.integration.whatif.helpers import rule_verdicts
from tests.integration.whatif.helpers.random_setups import SetUp
from tests.integration.whatif.helpers.real_faults import RESTART, LiveSetUp, Observation

ACTIONS = {"drain": "drain", "upgrade": "upgrade", "node": "lose", "zone": "lose"}
ROLLOUT = "rollout"
FAULTS = (*ACTIONS, ROLLOUT)
"""The rollout comes last, because it is not undone."""


@dataclass
class Comparison:
    """One workload in one fault. ``predicted`` and ``actual`` are the replicas that it loses for good, and whether its
    budget blocks or its rollout is stuck. ``cause`` is that of the real failure, and ``rule`` the verdict of the rules
    that are responsible for it."""

    setup: SetUp
    fault: str
    workload: str
    effect: WorkloadEffect | None
    predicted: tuple[int, bool]
    actual: tuple[int, bool]
    may_be_preempted: bool
    cause: str = ""
    rule: Verdict = Verdict.NOT_EVALUATED

    @property
    def is_missed(self) -> bool:
        """Whether the rules passed what really failed."""
        return any(self.actual) and self.rule is Verdict.PASSED

    @property
    def agrees(self) -> bool:
        return self.predicted == self.actual

    @property
    def order_dependent(self) -> bool:
        return self.may_be_preempted or bool(self.effect and self.effect.order_dependent)

    @property
    def must_agree(self) -> bool:
        """Where the set-up leaves a choice, even two real trials can differ, so the result is only counted."""
        if self.fault == ROLLOUT:
            return self.setup.style == "owners"
        return not self.order_dependent and self.setup.leaves_no_choice(self.workload, self.fault)

    def __str__(self) -> str:
        return (
            f"seed {self.setup.seed} ({self.setup.style}, spare quota {self.setup.spare_quota}), {self.fault}, "
            f"{self.workload} {self.setup.traits[self.workload]}: (lost, blocks) predicted {self.predicted}, "
            f"actual {self.actual}; cause: {self.effect.cause.code if self.effect and self.effect.cause else 'none'}; "
            f"real cause: {self.cause or 'none'}; rules: {self.rule}"
        )


def compare(
    client: Client, journal: Journal, fault: str, targets: Mapping[LiveSetUp, tuple[str, ...]]
) -> list[Comparison]:
    """Hits the given nodes of all set-ups at the same time. The sweep sees only the snapshot from before."""
    with ThreadPoolExecutor(len(targets)) as pool:
        before = list(pool.map(LiveSetUp.prepare, targets))
        snapshot = reader.read(Snapshot(client), "source")
        observations = pool.map(
            getattr(LiveSetUp, ACTIONS.get(fault, "roll_out")), targets, targets.values()
        )
        if fault == ROLLOUT:
            stuck = _rehearse_rollouts(snapshot, [live.setup for live in targets], journal)
            rows = [
                _by_rollout(live.setup, stuck, seen)
                for live, seen in zip(targets, observations, strict=True)
            ]
        else:
            scenarios = [
                Scenario(ACTIONS[fault], f"{fault} {'+'.join(nodes)}", nodes)
                for nodes in targets.values()
            ]
            trials = zip(
                targets,
                before,
                sweep.rehearse(snapshot, scenarios, journal),
                observations,
                strict=True,
            )
            rows = [_by_workload(live.setup, fault, *results) for live, *results in trials]
    rules, result = rule_verdicts.Rules(Source(snapshot).inventory), []
    for nodes, of_setup in zip(targets.values(), rows, strict=True):
        for row in of_setup:
            hit = nodes if fault in {"drain", "node", "zone"} else ()
            if row.cause in rule_verdicts.SHORTAGES and _loses_volume(snapshot, row, hit):
                # The scheduler names only the first filter that refuses a node.
                row.cause = rule_verdicts.PLACEMENT
            row.rule = rules.verdict(
                row.setup.namespace, row.workload, row.cause, hit, is_rollout=fault == ROLLOUT
            )
            result.append(row)
    return result


def _loses_volume(snapshot: ClusterSnapshot, row: Comparison, down: Collection[str]) -> bool:
    """Whether a pod of the workload has a volume that no remaining node can mount."""
    pods = (pod for pod in snapshot["pods"] if pod["metadata"]["namespace"] == row.setup.namespace)
    claims = {
        claim
        for pod in pods
        if labels_of(pod)["app"] == row.workload
        for claim in claim_names(pod["spec"])
    }
    return any(
        nodes <= {*down} for claim, nodes in row.setup.nodes_by_claim.items() if claim in claims
    )


def _rehearse_rollouts(
    snapshot: ClusterSnapshot, setups: Sequence[SetUp], journal: Journal
) -> set[tuple[str, str]]:
    """The namespaces and names of the rollouts that `k8sha whatif --change` would find stuck."""
    with provider.temporary_twin(snapshot, journal) as state:
        client = connect(Path(state.kubeconfig), Path(state.place))
        before = settling.Progress(client).objects
        for setup in setups:
            for obj in setup.rolling:
                client.resource("apps/v1", obj["kind"]).patch(
                    name_of(obj), RESTART, setup.namespace
                )
        return {(key.namespace, key.name) for key in settling.wait(client, before)}


def _by_rollout(
    setup: SetUp, stuck: set[tuple[str, str]], observed: Observation
) -> Iterator[Comparison]:
    for name in map(name_of, setup.rolling):
        predicted, actual = (0, (setup.namespace, name) in stuck), (0, name in observed.blocked)
        cause = (
            rule_verdicts.cause_of(observed.refusals.get(name, ()), blocks=False)
            if any(actual)
            else ""
        )
        yield Comparison(
            setup, ROLLOUT, name, None, predicted, actual, may_be_preempted=False, cause=cause
        )


def _by_workload(
    setup: SetUp, fault: str, before: Counter[str], outcome: ScenarioOutcome, observed: Observation
) -> Iterator[Comparison]:
    """Leaves out the workloads that the fault touches neither in the prediction nor in the source."""
    for name, (kind, *_) in setup.traits.items():
        effect = outcome.effects.get(subject := f"{kind} {setup.namespace}/{name}")
        assert not effect or effect.before == before[name], effect
        blocks = any(
            f" {setup.namespace}/{name}-" in blocker.subject for blocker in outcome.blockers
        )
        predicted = (effect.before - effect.after if effect else 0, blocks)
        actual = (before[name] - observed.ready[name], name in observed.blocked)
        if kind in {"Job", "DaemonSet"}:  # they have no number of replicas to keep
            predicted, actual = (0, blocks), (0, actual[1])
        if effect or any(predicted + actual):
            cause = (
                rule_verdicts.cause_of(observed.refusals.get(name, ()), blocks=actual[1])
                if any(actual)
                else ""
            )
            yield Comparison(
                setup,
                fault,
                name,
                effect,
                predicted,
                actual,
                subject in outcome.other_victims,
                cause,
            )


def summary(comparisons: Sequence[Comparison]) -> str:
    """The figures, the table, what the rules missed, and each disagreement that is not marked as order-dependent."""
    lines = [
        f"{len({row.setup.seed for row in comparisons})} set-ups; affected workloads that agree:"
    ]
    for fault in (*FAULTS, "all"):
        rows = [row for row in comparisons if fault in {row.fault, "all"}]
        firm = [row for row in rows if not row.order_dependent]
        groups = {
            "not marked": firm,
            "of these, asserted": [row for row in firm if row.must_agree],
            "lose replicas": [row for row in firm if row.actual[0]],
            "block": [row for row in firm if row.actual[1]],
            "marked order-dependent": [row for row in rows if row.order_dependent],
        }
        counts = (
            f"{name} {sum(row.agrees for row in group)}/{len(group)}"
            for name, group in groups.items()
        )
        lines.append(f"{fault}: {'; '.join(counts)}")
    disagreements = (
        row for row in comparisons if row.is_missed or not (row.agrees or row.order_dependent)
    )
    return "\n".join([*lines, "", table(comparisons), "", *map(str, disagreements)])


def table(comparisons: Sequence[Comparison]) -> str:
    """For each fault and real result, the number of workloads by the verdict of the rules and of the rehearsal."""
    verdicts = (Verdict.FAILED, Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED, Verdict.PASSED)
    heads = [
        "fault",
        "real result",
        "workloads",
        *(f"rules: {v}" for v in verdicts),
        "rehearsal: fails",
        "rehearsal: recovers",
    ]
    lines = [heads, ["---"] * len(heads)]
    for fault, cause in sorted({(row.fault, row.cause) for row in comparisons}):
        rows = [row for row in comparisons if (row.fault, row.cause) == (fault, cause)]
        rules, fails = Counter(row.rule for row in rows), sum(any(row.predicted) for row in rows)
        counts = [len(rows), *(rules[verdict] for verdict in verdicts), fails, len(rows) - fails]
        lines.append([fault, f"fails: {cause}" if cause else "recovers", *map(str, counts)])
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines)
