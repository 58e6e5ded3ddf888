"""Judges the effect of a scenario on a workload or a Service, and puts it into words.

An effect fails if all of several replicas are lost at once, if fewer than half run after rescheduling, or if a pod
stays missing for a cause that is not `_BY_DESIGN`. So 2 of 3 replicas pass if the third waits for its volume in the
lost zone, and fail if a quota rejects it.
"""

from __future__ import annotations

from collections import Counter

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.whatif.outcomes import (
    CAPACITY,
    FENCING,
    LOST_ADDRESS,
    NOT_SELECTED,
    Blocker,
    Scenario,
    ScenarioOutcome,
    ServiceEffect,
    Shortage,
    WorkloadEffect,
)

COLOCATED = "replicas-colocated"
_BY_DESIGN = frozenset(
    {
        "control-plane",
        "host-port",
        "node-affinity",
        "pod-affinity",
        "pod-anti-affinity",
        "tolerates-lost-node",
        "topology-spread",
        "volume-topology",
    }
)
"""Causes that are acceptable while enough replicas remain: a database with one member in each zone is built to run
with two of three."""


def verdict_of(effect: WorkloadEffect) -> Verdict:
    """Returns the verdict about a workload in one scenario.

    Inconclusive where something that the copy cannot know decides between passed and failed.
    """
    if _is_colocated(effect) or (_stays_short(effect) and not effect.mitigation):
        return Verdict.FAILED

    # The conditions matter only if the workload cannot do without its replacements.
    survivors = effect.before - 1 if effect.voluntary else effect.lowest
    needs_replacements = not _is_enough(effect, survivors) or _has_no_majority(effect, survivors)
    if (
        (effect.conditions and needs_replacements)
        or effect.doubts
        or effect.stays_on_drained_node
        or _stays_short(effect)
        or _has_no_majority(effect, effect.after)
    ):
        return Verdict.INCONCLUSIVE
    return Verdict.PASSED


def code_of(effect: WorkloadEffect) -> str:
    """The cause code of a failed or inconclusive effect."""
    if _stays_short(effect):
        return effect.cause.code if effect.cause else CAPACITY
    if _is_colocated(effect):
        return COLOCATED
    if _has_no_majority(effect, effect.after):
        return "no-majority"
    if effect.doubts:
        return "template-differs"
    return _code_of_conditions(effect.conditions)


def _code_of_conditions(conditions: list[str]) -> str:
    return "waits-for-lost-node" if conditions == [FENCING] else "conditional-recovery"


def service_verdict(effect: ServiceEffect) -> Verdict:
    """Returns the verdict about a Service in one scenario. Like a workload, it needs half of its endpoints."""
    if effect.cause and effect.cause.code == NOT_SELECTED:
        return Verdict.FAILED

    # Without anything that restores its endpoints, each loss takes some away for good.
    if effect.is_unattended:
        return Verdict.INCONCLUSIVE
    if 2 * effect.lowest >= effect.before:
        return Verdict.PASSED

    if effect.conditions or any(workload.mitigation for workload in effect.workloads):
        return Verdict.INCONCLUSIVE
    return Verdict.PASSED if 2 * effect.after >= effect.before else Verdict.FAILED


def service_code(effect: ServiceEffect) -> str:
    """The cause code of a failed or inconclusive effect on a Service."""
    return effect.cause.code if effect.cause else _code_of_conditions(effect.conditions)


def is_explained(effect: ServiceEffect) -> bool:
    """Whether the failures of its workloads already say why a Service has too few endpoints."""
    is_own_cause = effect.cause is not None and effect.cause.code == NOT_SELECTED
    verdicts = {verdict_of(workload) for workload in effect.workloads}
    return verdicts == {Verdict.FAILED} and not is_own_cause


def _is_colocated(effect: WorkloadEffect) -> bool:
    """Whether a workload with several replicas loses all of them at once with the nodes."""
    return not (effect.voluntary or effect.preempted) and effect.before > 1 and not effect.lowest


def _stays_short(effect: WorkloadEffect) -> bool:
    """Whether too few replicas run after rescheduling, or one is missing for a cause that is not acceptable.

    If workloads compete for room, each is judged as the loser, so that the verdict is the same in every run.
    """
    # The shortage has its own finding.
    acceptable = _BY_DESIGN | {CAPACITY} if effect.order_dependent else _BY_DESIGN
    return not _is_enough(effect, effect.remaining) or bool(
        effect.cause and effect.cause.code not in acceptable
    )


def _is_enough(effect: WorkloadEffect, replicas: int) -> bool:
    return 2 * replicas >= effect.before


def _has_no_majority(effect: WorkloadEffect, replicas: int) -> bool:
    """Whether a stateful workload, which may need a quorum, has some replicas but at most half of them."""
    members = max(effect.before, effect.desired)
    return effect.stateful and members > 2 and 0 < 2 * replicas <= members


def setting(scenario: Scenario) -> str:
    """The beginning of a sentence about a scenario."""
    if scenario.action == "upgrade":
        return "After the upgrade"
    if scenario.action == "lose":
        return f"Without {scenario.name}"
    return f"After draining {scenario.name}"


def describe(outcome: ScenarioOutcome, effect: WorkloadEffect) -> str:
    """A sentence such as ``Without zone a, Deployment shop/checkout has 0 of 3 replicas: …``."""
    return f"{setting(outcome.scenario)}, {effect.workload} {consequence(effect)}"


def consequence(effect: WorkloadEffect) -> str:
    """Returns what follows the name of the workload in a sentence, such as ``has 0 of 3 replicas: …``."""
    parts = [_describe_replicas(effect)]
    if effect.order_dependent and effect.cause:
        parts.append("the order of the new pods decides which of them run")
    if _has_no_majority(effect, effect.after):
        parts.append("that is no majority, in case it needs a quorum")
    if effect.conditions:
        parts.append(f"it recovers only if {' and '.join(effect.conditions)}")
    if effect.mitigation:
        parts.append(effect.mitigation)
    return "; ".join([*parts, *effect.doubts])


def service_consequence(effect: ServiceEffect) -> str:
    """Returns what follows the name of the Service in a sentence, such as ``has 0 of 1 ready endpoints``."""
    if effect.cause and effect.cause.code == LOST_ADDRESS:
        return f"cannot be reached: {effect.cause.text}"
    if effect.cause:
        text = f"has {effect.after} of {effect.before} ready endpoints: {effect.cause.text}"
    else:
        text = f"has {effect.lowest} of {effect.before} ready endpoints"

    if effect.conditions:
        return f"{text}; it recovers only if {' and '.join(effect.conditions)}"
    return text if effect.cause else f"{text} until its pods are replaced"


def _describe_replicas(effect: WorkloadEffect) -> str:
    total = f"of {plural(effect.before, 'replica')}"
    if effect.cause and effect.after == effect.before:
        return f"may lose replicas: {effect.cause.text}"
    if effect.cause:
        preempted = "its pods are preempted, and " if effect.preempted else ""
        return f"has {effect.after} {total}: {preempted}{effect.cause.text}"
    if effect.order_dependent and not effect.voluntary:
        return f"may keep only {effect.lowest} {total}: its new pods compete with others for too little room"

    pods = "preempted pods" if effect.preempted else "pods"
    return f"has {effect.lowest} {total} until its {pods} are replaced"


def describe_shortage(shortage: Shortage) -> str:
    pods = plural(shortage.pods, "pod stays", "pods stay")
    nodes = f"{plural(shortage.nodes, 'more node')} would be enough"
    types = ", ".join(f"{count} like {name}" for name, count in Counter(shortage.like).items())
    if types:
        nodes += f" ({types})"

    parts = [
        f"{pods} Pending for {' or '.join(shortage.resources)}",
        nodes if shortage.nodes else "more nodes of the remaining types would not be enough",
        shortage.mitigation,
    ]
    return "; ".join(filter(None, parts))


def describe_blocker(scenario: Scenario, blocker: Blocker) -> str:
    drain = "upgrade" if scenario.action == "upgrade" else f"drain of {scenario.name}"
    unless = f", unless {blocker.condition}" if blocker.condition else ""
    return f"The {drain} stops at {blocker.node}{unless}: {blocker.subject} refuses an eviction; {blocker.cause.text}"
