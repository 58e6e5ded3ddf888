"""Three rules about the spread of replicas over nodes and zones.

`spread_constraints` judges what the manifest guarantees, `placement` where the ready pods run now, and `losses` how
many of them remain when a node or zone is lost. `replacements` judges whether the lost ones can be replaced.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.fixes import spreading
from pytest_k8sha.checks.availability.workloads.fixes.planner import with_fixes
from pytest_k8sha.checks.availability.workloads.fixes.replicas import fix_domain_loss
from pytest_k8sha.checks.availability.workloads.pod_placement import shared_nodes
from pytest_k8sha.checks.availability.workloads.pod_placement.confinement import (
    confinement,
    exceeds_each_zone,
)
from pytest_k8sha.checks.availability.workloads.pod_placement.replacements import (
    for_spreadable,
)
from pytest_k8sha.checks.availability.workloads.pod_placement.spread_remedies import (
    Weakness,
    counts_other_pods,
    spread_remedy,
    terms_over,
    widest_key,
)
from pytest_k8sha.checks.availability.workloads.scaling import shared_claims
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.disruption_budgets import desired_healthy
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.diagnosis.symptom import describe_command
from pytest_k8sha.models.scheduler.spread_terms import CONSTRAINTS, Term, described, terms_of
from pytest_k8sha.models.scheduler.topology import PLACES, Topology
from pytest_k8sha.models.workloads import root_causes
from pytest_k8sha.models.workloads.budget_arithmetic import bound, selected_replicas
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.remedies import for_any_kind, workload_of
from pytest_k8sha.models.workloads.unmanaged_pods import left_out

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory, Workload


UNKNOWN = "?"
"""The domain of pods whose node is unknown or lacks the topology label."""

ONE_ZONE = "the cluster has fewer than two zones"
ZONES_UNKNOWN = "it is not known whether the cluster has two zones"


_Totals = dict[tuple[int, str], tuple[int, Counter[str]]]
"""Caches the replicas and the ready pods by domain of all workloads of a budget."""

_ON_AT_MOST_ONE_NODE = {
    "replicas-colocated:node",
    "no-replica-remains:node",
    "no-ready-replica:node",
}
_ZONE_CODES = (
    "spread-not-enforced",
    "spread-selector-mismatch",
    "spread-selector-too-broad",
    "spread-counts-old-pods",
    "node-selector",
    "untolerated-taints",
    "volume-affinity",
    "pod-affinity",
)


@for_any_kind
def spread_constraints(inventory: Inventory) -> Iterator[Finding]:
    """Each workload of two or more replicas has a required constraint to spread over nodes and over zones, with a
    selector that matches its own pods, and nothing else confines it to one node or zone."""
    return _over_places(Topology(inventory), _judge_constraints)


@check(
    "AVL-SPR-001",
    "A required scheduling constraint spreads replicas over nodes and zones",
    severity="medium",
    impact="observe",
    why="The scheduler ignores a preference when it does not fit, and a constraint that selects other pods has no "
    "effect: all replicas may share one node.",
    remedy="Add a topologySpreadConstraint with whenUnsatisfiable: DoNotSchedule and nodeTaintsPolicy: Honor over "
    "zones, or over nodes if there is one zone. Use ScheduleAnyway for a second one, or the two can block a drain. "
    "First check that node selectors and existing volumes allow more than one node and zone.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: spread_constraints(manifests.inventory),
    causes=[
        Cause("not-spread"),
        Cause("not-spread-over-zones", code="missing-spread-constraint:zone"),
        *(Cause("not-spread-over-zones", code=f"{code}:zone") for code in _ZONE_CODES),
    ],
    on_copy="configuration",
)
def check_constraints(inventory: Inventory, judge: Judge) -> None:
    """- A required spread over zones also keeps replicas on separate nodes, and so do volumes in
      several zones. If the spread is required over nodes and preferred over zones, the check skips
      the zones while the replicas run in several.
    - The check fails if a node selector, node affinity, taints or a shared ReadWriteOnce claim
      restrict the pods to one node or zone. It also fails if the spread constraint counts other
      pods that can hide a skew: pods of another workload, or old pods during a rollout.
    """
    judge.add(with_fixes(inventory, spread_constraints(inventory), spreading.fix))


def _over_places(
    topology: Topology, judge: Callable[[Topology, Workload, str], Finding]
) -> Iterator[Finding]:
    """Yields the result of ``judge`` for each workload with several replicas, for nodes and for zones."""
    return for_spreadable(
        topology.inventory, lambda workload: [judge(topology, workload, key) for key in PLACES]
    )


def _judge_constraints(topology: Topology, workload: Workload, key: str) -> Finding:
    """Judges whether the manifest of a workload forces its replicas into two domains of ``key``."""
    domain = PLACES[key]
    subject = f"{workload} over {domain}s"
    terms = terms_over(topology, workload, key)
    effective = [term for term in terms if term.selects_self]

    # Without nodes, as in the linter, a constraint over zones shows that the cluster is meant to have several.
    if key == ZONE and not topology.zoned:
        if topology.nodes:
            return Finding.skipped(subject, ONE_ZONE, about=workload)
        if not terms:
            return Finding.skipped(subject, ZONES_UNKNOWN, about=workload)

    reason = _kept_apart(topology, workload, key)
    if reason:
        return Finding.passed(subject, reason, about=workload)
    if effective:
        return _judge_terms(topology, workload, key, effective)

    if key == ZONE and exceeds_each_zone(topology, workload):
        reason = "each replica needs its own node, and no zone has enough now"
        return Finding.not_applicable(subject, reason, about=workload)
    if not terms:
        observation = f"no constraint spreads it over {domain}s"
        return _failure(topology, workload, key, Weakness("missing-spread-constraint", observation))

    selectors = _describe_selectors(terms, topology.inventory.wanted(workload))
    observation = (
        f"its selector does not match the workload's own pods, so it has no effect: {selectors}"
    )
    return _failure(topology, workload, key, Weakness("spread-selector-mismatch", observation))


def _judge_terms(topology: Topology, workload: Workload, key: str, terms: list[Term]) -> Finding:
    """Judges the terms over ``key`` that select the workload's own pods."""
    subject = f"{workload} over {PLACES[key]}s"
    replicas = topology.inventory.wanted(workload)
    binding = [term for term in terms if term.binds(replicas)]
    cause = confinement(topology, workload, key)

    if not binding:
        are_zones_unknown = key == ZONE and not topology.zoned
        if not are_zones_unknown:
            return _judge_preference(topology, workload, key, terms[0])
        if not cause:
            return Finding.skipped(subject, ZONES_UNKNOWN, about=workload)

    # Anti-affinity and minDomains leave a pod Pending, for which an autoscaler adds a node.
    scales_up = any(not term.is_constraint or term.min_domains > 1 for term in binding)
    if cause and not (cause.scalable and scales_up):
        observation = f"{terms[0].description} cannot spread it: {cause.reason}"
        weakness = Weakness(cause.code, observation, cause.remedy, cause.field)
        return _failure(topology, workload, key, weakness)

    # One term that counts only its own pods is enough.
    gaps = [counts_other_pods(topology, workload, term) for term in binding]
    if gaps[0] and all(gaps):
        return _failure(topology, workload, key, gaps[0])

    if topology.volumes(workload) is None:
        reason = (
            "listing PersistentVolumeClaims or PersistentVolumes is forbidden, and its volumes may keep "
            f"all replicas in one {PLACES[key]}"
        )
        return Finding.inconclusive(subject, reason, about=workload)

    return Finding.passed(subject, binding[0].description, about=workload, field=CONSTRAINTS)


def _judge_preference(topology: Topology, workload: Workload, key: str, term: Term) -> Finding:
    """Judges a spread that the scheduler only prefers.

    A preference fails, except over zones next to a requirement over nodes: two requirements can
    block a drain.
    """
    domain = PLACES[key]
    replicas = topology.inventory.wanted(workload)
    if key == ZONE and any(t.key == HOSTNAME and t.binds(replicas) for t in terms_of(workload)):
        zones = placed(topology.inventory, workload, ZONE).keys() - {UNKNOWN}
        if len(zones) > 1:
            note = f"its spread is required over nodes and preferred over zones; it now runs in {len(zones)} zones"
            return Finding.not_applicable(f"{workload} over {domain}s", note, about=workload)

    observation = (
        f"{described(term, replicas)} is a preference: all replicas may share one {domain}"
    )
    return _failure(topology, workload, key, Weakness("spread-not-enforced", observation))


def _describe_selectors(terms: list[Term], replicas: int) -> str:
    descriptions = []
    for term in terms:
        selected = text(term.selector) if term.selector else "no pod of its namespace"
        descriptions.append(f"{described(term, replicas)} selects {selected}")
    return "; ".join(descriptions)


def _failure(topology: Topology, workload: Workload, key: str, weakness: Weakness) -> Finding:
    domain = PLACES[key]
    return Finding.failed(
        f"{workload} over {domain}s",
        weakness.observation,
        rule=f"replicas are spread over {domain}s by a required scheduling constraint",
        remedy=weakness.remedy or spread_remedy(topology, workload, key),
        about=workload,
        field=weakness.field,
        name=str(workload),
        code=f"{weakness.code}:{domain}",
    )


def _kept_apart(topology: Topology, workload: Workload, key: str) -> str:
    """What else keeps the replicas from sharing one domain: their volumes, or for nodes, the spread over zones."""
    count = len({tie.domain for tie in topology.ties(workload, key).values()})
    if count > 1:
        return f"its volumes tie the replicas to {count} {PLACES[key]}s"

    is_implied = key == HOSTNAME and _judge_constraints(topology, workload, ZONE).is_passed
    if not is_implied:
        return ""

    return "it is spread over zones, and so over nodes"


def placed(inventory: Inventory, workload: Workload, key: str) -> Counter[str]:
    """The number of ready pods of a workload by node name or zone; `UNKNOWN` counts those without the label."""
    where = inventory.domains_by_node(key)
    ready = [pod for pod in inventory.pods_of(workload) if is_ready(pod)]
    return Counter(where.get(pod["spec"].get("nodeName", ""), UNKNOWN) for pod in ready)


@check(
    "AVL-PLC-001",
    "The replicas of each workload run on two or more nodes and in two or more zones",
    severity="high",
    impact="observe",
    why="Three replicas on one node fail together, whatever the manifest says.",
    remedy="Remove the node selector or volume that confines the pods. Then add a topologySpreadConstraint, and "
    "restart the pods one at a time so that the scheduler places them again.",
    controls=REDUNDANCY,
    causes=[
        Cause("replicas-colocated"),
        Cause("replicas-in-one-zone", code="replicas-colocated:zone"),
        Cause("no-ready-replica", code="no-ready-replica"),
    ],
    on_copy="configuration",
    needs_cluster="pods and nodes",
)
def check_placement(inventory: Inventory, judge: Judge) -> None:
    judge.add(with_fixes(inventory, placement(inventory), spreading.fix))


@for_any_kind
def placement(inventory: Inventory) -> Iterator[Finding]:
    """The ready replicas of each workload run on two or more nodes, and in two or more zones."""
    topology = Topology(inventory)
    return _with_root_causes(topology, _over_places(topology, _judge_placement))


def _with_root_causes(topology: Topology, findings: Iterable[Finding]) -> Iterator[Finding]:
    """Names the node that causes a failure: one that is not ready, or that runs all replicas of several workloads."""
    inventory = topology.inventory
    shared = shared_nodes.causes(topology)
    for finding in findings:
        workload = workload_of(inventory, finding) if finding.is_failed else None
        if workload and finding.code in _ON_AT_MOST_ONE_NODE:
            dead_node = root_causes.dead_node_of_workload(inventory, workload)
            yield replace(finding, caused_by=shared.get(str(workload), dead_node))
        else:
            yield finding


def _judge_placement(topology: Topology, workload: Workload, key: str) -> Finding:
    """Judges whether the ready replicas run in two domains of ``key`` now."""
    domain = PLACES[key]
    subject = f"{workload} over {domain}s"
    if key == ZONE and not topology.zoned:
        return Finding.skipped(subject, ONE_ZONE, about=workload)

    counts = placed(topology.inventory, workload, key)
    domain_count = len(counts.keys() - {UNKNOWN})
    is_spread = domain_count >= 2
    if not is_spread and counts[UNKNOWN]:
        return _inconclusive(workload, subject, counts, key)

    if domain_count:
        code = "replicas-colocated"
        cause = f"its ready replicas share one {domain}"
    else:
        code = "no-ready-replica"
        cause = "no replica is ready"

    remedy = "" if is_spread else _placement_remedy(topology, workload, key, counts)
    return Finding.that(
        is_spread,
        subject,
        f"{counts.total()} of {workload.replicas} replicas are ready: {_listed(counts)}",
        rule=f"the replicas of a workload run on two {domain}s or more",
        remedy=remedy,
        about=workload,
        name=str(workload),
        cause=cause,
        code=f"{code}:{domain}",
        symptom_of="" if is_spread else _underlying_cause(topology, workload, key),
    )


@check(
    "AVL-PLC-002",
    "The loss of any one node or zone leaves as many ready replicas as the service needs",
    severity="high",
    impact="observe",
    why="Nodes and zones fail, and the remaining replicas must carry the load until replacements are ready.",
    remedy=f"Spread the replicas over nodes and zones. {shared_claims.ADD_REPLICAS}",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "below-min-available",
            "loss",
            "{object} will keep too few replicas when a node or zone is lost",
        ),
        Cause("no-ready-replica", code="no-ready-replica"),
        Cause("replicas-colocated", code="no-replica-remains"),
        Cause("replicas-in-one-zone", code="no-replica-remains:zone"),
    ],
    on_copy="configuration",
    needs_cluster="pods and nodes",
)
def check_domain_loss(inventory: Inventory, judge: Judge) -> None:
    judge.add(with_fixes(inventory, losses(inventory), fix_domain_loss))


@for_any_kind
def losses(inventory: Inventory) -> Iterator[Finding]:
    """After the loss of any node or zone, the ``minAvailable`` of the budget and at least one replica remain ready.
    Reports each workload once, with its worst loss."""
    topology = Topology(inventory)
    return _with_root_causes(topology, _judge_losses(topology))


def _judge_losses(topology: Topology) -> Iterator[Finding]:
    inventory = topology.inventory
    totals = _Totals()
    for workload in inventory.scalable:
        reason = inventory.redundancy_exemption(workload)
        if reason:
            yield Finding.not_applicable(workload, reason)
            continue

        for key in PLACES:
            yield _judge_loss(topology, workload, key, totals)

    yield from left_out(inventory)


def _judge_loss(topology: Topology, workload: Workload, key: str, totals: _Totals) -> Finding:
    """Judges the loss of the domain that has the most ready replicas."""
    if key == ZONE and not topology.zoned:
        return Finding.skipped(f"{workload} without a zone", ONE_ZONE, about=workload)

    domain = PLACES[key]
    counts = placed(topology.inventory, workload, key)
    known = [(count, name) for name, count in counts.items() if name != UNKNOWN]
    lost, worst = max(known, default=(0, UNKNOWN))
    subject = (
        f"{workload} without {domain} {worst}" if known else f"{workload} without one {domain}"
    )

    total = counts.total()
    remaining = total - lost
    need, why = _required_replicas(topology.inventory, workload, key, worst, totals)
    is_enough = remaining >= need
    if is_enough and remaining - counts[UNKNOWN] < need:  # it depends on where the others are
        return _inconclusive(workload, subject, counts, key)

    if remaining:
        code = "below-min-available"
        cause = f"fewer ready replicas would remain, {need} must ({why})"
    elif total:
        code = "no-replica-remains"
        cause = f"no ready replicas would remain, {need} must ({why})"
    else:
        code = "no-ready-replica"
        cause = "no replica is ready"

    remedy = "" if is_enough else _placement_remedy(topology, workload, key, counts, need)
    return Finding.that(
        is_enough,
        subject,
        f"{remaining} of {total} ready replicas would remain, {need} must stay available ({why}); "
        f"now {_listed(counts)}",
        rule=f"the loss of one {domain} leaves as many ready replicas as the service needs",
        remedy=remedy,
        about=workload,
        name=str(workload),
        cause=cause,
        code=f"{code}:{domain}",
        symptom_of="" if remaining else _underlying_cause(topology, workload, key),
    )


def _underlying_cause(topology: Topology, workload: Workload, key: str) -> str:
    """Returns the cause that the rehearsal reports for replicas that cannot leave their zone; empty if they can."""
    has_several = topology.inventory.wanted(workload) > 1
    is_confined = key == ZONE and has_several and confinement(topology, workload, ZONE)
    return "lost-with-zone" if is_confined else ""


def _placement_remedy(
    topology: Topology, workload: Workload, key: str, counts: Counter[str], need: int = 1
) -> str:
    """Returns the steps that this workload still needs, so that ``need`` replicas survive the loss of a domain."""
    if not counts:
        return _start_remedy(topology.inventory, workload)

    replicas = workload.replicas
    steps = []
    if counts.total() < replicas:
        steps.append("find out why not all replicas are ready (see AVL-RUN-001)")
    if len(topology.nodes) == 1:
        steps.append("add a second node")

    domains = max(2, len(topology.domains(topology.specs(workload), key)))
    even_share = math.ceil(replicas / domains)
    if replicas - even_share < need:  # even a perfect spread is not enough
        enough = math.ceil(need * domains / (domains - 1))
        step = shared_claims.qualified(workload, f"run at least {enough} replicas (spec.replicas)")
        if need > 1:
            step = f"{step}, or lower minAvailable if the service needs fewer"
        steps.append(step)

    is_uneven = max(counts.values(), default=0) > even_share
    if key == HOSTNAME and is_uneven and len(counts) == need == 1:
        key = widest_key(topology, workload)
    steps.append(spread_remedy(topology, workload, key, restart=is_uneven))
    return "; then ".join(step for step in steps if step)


def _start_remedy(inventory: Inventory, workload: Workload) -> str:
    """Returns the remedy for a workload without a ready replica, for which the spread does not matter yet."""
    pods = inventory.live_pods(workload)
    described_object = {"kind": "Pod", **pods[0]} if pods else workload.obj
    return f"correct the error that {describe_command(described_object)} shows"


def _inconclusive(workload: Workload, subject: str, counts: Counter[str], key: str) -> Finding:
    reason = f"{_listed(counts)}: label the nodes with {key} to show where those pods run"
    return Finding.inconclusive(subject, reason, about=workload, name=str(workload))


def _required_replicas(
    inventory: Inventory, workload: Workload, key: str, lost: str, totals: _Totals
) -> tuple[int, str]:
    """The number of replicas that a service requires, and its source. ``maxUnavailable`` limits drains and does not
    count here. Pods of the budget's other workloads outside the ``lost`` domain count too."""
    for budget in inventory.readable_budgets_of(workload):
        if (budget.get("spec") or {}).get("minAvailable") is None:
            continue
        if (id(budget), key) not in totals:
            workloads = inventory.selected_by(budget)
            selected = sum(selected_replicas(inventory, budget, w) for w in workloads)
            ready: Counter[str] = Counter()
            for member in workloads:
                ready.update(placed(inventory, member, key))
            totals[id(budget), key] = selected, ready

        expected, ready = totals[id(budget), key]
        other_pods = ready - placed(inventory, workload, key)
        other_survivors = other_pods.total() - other_pods[lost]
        least = desired_healthy(budget, expected) - other_survivors
        if least > 1:
            return least, f"{bound(budget)} of PodDisruptionBudget {budget['metadata']['name']}"
    return 1, "a service needs one"


def _listed(counts: Counter[str]) -> str:
    return ", ".join(f"{count} on {domain}" for domain, count in sorted(counts.items())) or "none"
