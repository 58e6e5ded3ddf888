"""The spread of replicas: the constraints of the manifest, and the placement by the scheduler."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import islice
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.quantity import scaled
from pytest_k8sha.clusters.kube.selectors import text
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads import shared_claims
from pytest_k8sha.rules.workloads.budgets import bound, desired_healthy, selected_replicas
from pytest_k8sha.rules.workloads.confinement import confinement, exceeds_each_zone
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.rules.workloads.custom_kinds import revision_labels
from pytest_k8sha.rules.workloads.fixes import spreading
from pytest_k8sha.rules.workloads.fixes.planner import with_fixes
from pytest_k8sha.rules.workloads.fixes.replicas import fix_domain_loss
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Inventory, Workload, is_ready
from pytest_k8sha.rules.workloads.remedies import for_any_kind
from pytest_k8sha.rules.workloads.replacements import ONE_REPLICA, replaceable
from pytest_k8sha.rules.workloads.scheduler.spread_terms import (
    CONSTRAINTS,
    Term,
    described,
    own_labels,
    terms_of,
)
from pytest_k8sha.rules.workloads.scheduler.topology import PLACES, Topology
from pytest_k8sha.rules.workloads.unmanaged_pods import left_out

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge

__all__ = [
    "PLACES",
    "UNKNOWN",
    "losses",
    "placed",
    "placement",
    "replaceable",
    "spread_constraints",
]

UNKNOWN = "?"
"""The domain of pods whose node is unknown or lacks the topology label."""

ONE_ZONE = "the cluster has fewer than two zones"
ZONES_UNKNOWN = "it is not known whether the cluster has two zones"

COMPARED = 10
"""The number of other workloads that are examined for a selector that matches many."""

_Totals = dict[tuple[int, str], tuple[int, Counter[str]]]
"""Caches the replicas and the ready pods by domain of all workloads of a budget."""

_ZONE_CODES = (
    *(
        "spread-not-enforced",
        "spread-selector-mismatch",
        "spread-selector-too-broad",
        "spread-counts-old-pods",
    ),
    *("node-selector", "untolerated-taints", "volume-affinity", "pod-affinity"),
)


@for_any_kind
def spread_constraints(inventory: Inventory) -> Iterator[Finding]:
    """Each workload of two or more replicas has a required constraint to spread over nodes and over zones, with a
    selector that matches its own pods, and nothing else confines it to one node or zone."""
    return _over_places(Topology(inventory), _constrained)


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
    inventory = topology.inventory
    for workload in inventory.scalable:
        if inventory.wanted(workload) < 2:
            yield Finding.not_applicable(workload, ONE_REPLICA)
        else:
            yield from (judge(topology, workload, key) for key in PLACES)

    yield from left_out(inventory)


def _constrained(topology: Topology, workload: Workload, key: str) -> Finding:
    domain = PLACES[key]
    replicas = topology.inventory.wanted(workload)
    terms = [term for term in terms_of(workload) if topology.canonical_key(term.key) == key]
    effective = [term for term in terms if term.selects_self]
    binding = [term for term in terms if term.binds(replicas)]
    subject = f"{workload} over {domain}s"

    def failure(code: str, observation: str, remedy: str = "", field: str = CONSTRAINTS) -> Finding:
        rule = f"replicas are spread over {domain}s by a required scheduling constraint"
        remedy = remedy or _spread_remedy(topology, workload, key)
        code = f"{code}:{domain}"
        return Finding.failed(
            subject,
            observation,
            rule=rule,
            remedy=remedy,
            about=workload,
            field=field,
            name=str(workload),
            code=code,
        )

    # Without nodes, as in the linter, a constraint over zones shows that the cluster is meant to have several.
    unzoned = key == ZONE and not topology.zoned
    if unzoned and (topology.nodes or not terms):
        return Finding.skipped(
            subject, ONE_ZONE if topology.nodes else ZONES_UNKNOWN, about=workload
        )

    reason = _kept_apart(topology, workload, key)
    if reason:
        return Finding.passed(subject, reason, about=workload)
    if key == ZONE and not effective and exceeds_each_zone(topology, workload):
        return Finding.not_applicable(
            subject, "each replica needs its own node, and no zone has enough now", about=workload
        )

    if terms and not effective:
        texts = (
            (term, text(term.selector) if term.selector else "no pod of its namespace")
            for term in terms
        )
        selectors = "; ".join(
            f"{described(term, replicas)} selects {selector}" for term, selector in texts
        )
        observation = (
            f"its selector does not match the workload's own pods, so it has no effect: {selectors}"
        )
        return failure("spread-selector-mismatch", observation)
    if not terms:
        return failure("missing-spread-constraint", f"no constraint spreads it over {domain}s")

    cause = confinement(topology, workload, key)
    if not binding and not (unzoned and cause):
        observation = f"{described(effective[0], replicas)} is a preference: all replicas may share one {domain}"
        if unzoned:
            return Finding.skipped(subject, ZONES_UNKNOWN, about=workload)

        zones = placed(topology.inventory, workload, ZONE).keys() - {UNKNOWN}
        if (
            key == ZONE
            and len(zones) > 1
            and any(t.key == HOST and t.binds(replicas) for t in terms_of(workload))
        ):
            note = f"its spread is required over nodes and preferred over zones; it now runs in {len(zones)} zones"
            return Finding.not_applicable(subject, note, about=workload)
        return failure("spread-not-enforced", observation)

    # Anti-affinity and minDomains leave a pod Pending, for which an autoscaler adds a node.
    scales_up = any(not term.is_constraint or term.min_domains > 1 for term in binding)
    if cause and not (cause.scalable and scales_up):
        observation = f"{effective[0].description} cannot spread it: {cause.reason}"
        return failure(cause.code, observation, cause.remedy, cause.field)

    gaps = [_gap(topology, workload, term) for term in binding]
    if gaps[0] and all(gaps):
        return failure(*gaps[0])

    return Finding.passed(subject, binding[0].description, about=workload, field=CONSTRAINTS)


def _kept_apart(topology: Topology, workload: Workload, key: str) -> str:
    """What else keeps the replicas from sharing one domain: their volumes, or for nodes, the spread over zones."""
    count = len({tie.domain for tie in topology.ties(workload, key).values()})
    if count > 1:
        return f"its volumes tie the replicas to {count} {PLACES[key]}s"

    is_implied = key == HOST and _constrained(topology, workload, ZONE).is_passed
    if not is_implied:
        return ""

    return "it is spread over zones, and so over nodes"


def _gap(topology: Topology, workload: Workload, term: Term) -> tuple[str, str, str, str] | None:
    """The code, observation, remedy and field if a constraint also counts other pods, which can balance a domain that
    has all replicas: those of another workload, or the old pods during a rolling update."""
    if not term.is_constraint or term.per_revision:
        return None

    inventory = topology.inventory
    domain = PLACES[topology.canonical_key(term.key)]
    other = _other_workload(inventory, workload, term)
    if other:
        field = f"{term.field}.labelSelector"
        effect = f"its own replicas may share one {domain}"
        observation = (
            f"its labelSelector {text(term.selector)} also counts the pods of {other}, so {effect}"
        )
        return (
            "spread-selector-too-broad",
            observation,
            f"set {field} to {own_labels(workload)}",
            field,
        )

    strategy = workload.spec.get("strategy") or {}
    replicas = inventory.wanted(workload)
    if workload.kind != "Deployment" or strategy.get("type") == "Recreate":
        return None

    surge = min(
        replicas,
        scaled((strategy.get("rollingUpdate") or {}).get("maxSurge", "25%"), replicas, up=True),
    )
    remaining_domains = len(topology.domains(topology.specs(workload), term.key)) - 1
    # The last new pod joins all others only if each other domain still has enough old pods.
    if 0 < remaining_domains * (replicas - term.max_skew) <= surge:
        field = f"{term.field}.matchLabelKeys"
        effect = f"all {replicas} new pods may end up in one {domain}"
        observation = (
            f"the constraint also counts the old pods during a rolling update, so {effect}"
        )
        return (
            "spread-counts-old-pods",
            observation,
            f"set {field}: [{revision_labels()[workload.kind]}]",
            field,
        )
    return None


def _other_workload(inventory: Inventory, workload: Workload, term: Term) -> Workload | None:
    """A workload that the selector matches too. Those behind a common Service or of one operator are meant to be
    spread together, such as a canary or one StatefulSet for each zone."""
    if workload.operator or workload.controllers:
        return None

    for other in islice(
        inventory.indexes.template_labels(workload.namespace).select(term.selector), COMPARED
    ):
        if (
            str(other) == str(workload)
            or not other.scalable
            or not other.replicas
            or other.labels == workload.labels
        ):
            continue

        services = {service["metadata"]["name"] for service in inventory.services_of(other)}
        if services.isdisjoint(
            service["metadata"]["name"] for service in inventory.services_of(workload)
        ):
            return other
    return None


def _spread_remedy(
    topology: Topology, workload: Workload, key: str, *, restart: bool = False
) -> str:
    """Removes what confines the workload, then adds a constraint unless it has one."""
    replicas = topology.inventory.wanted(workload)
    steps = []
    cause = confinement(topology, workload, key)
    if cause:
        steps.append(cause.remedy)

    terms = [term for term in terms_of(workload) if topology.canonical_key(term.key) == key]
    binding = [term for term in terms if term.binds(max(2, replicas))]
    if not binding:
        label = revision_labels().get(workload.kind)
        revision = f", matchLabelKeys: [{label}]" if label else ""
        # The API server rejects two constraints with the same topologyKey and whenUnsatisfiable.
        existing = next(
            (
                term.field
                for term in terms
                if term.is_constraint and (term.selects_self or term.hard)
            ),
            "",
        )
        is_safe = cause or not _could_block(topology, workload, key)
        mode = (
            "DoNotSchedule"
            if is_safe
            else "ScheduleAnyway (DoNotSchedule could leave a pod Pending)"
        )
        step = (
            f"{f'change {existing} to' if existing else f'add to {CONSTRAINTS}'}: topologyKey: {key}, maxSkew: 1, "
            f"whenUnsatisfiable: {mode}, nodeTaintsPolicy: Honor, labelSelector: {own_labels(workload)}{revision}"
        )
        # DoNotSchedule excludes the nodes that lack the label.
        labeled = topology.inventory.domains_by_node(key)
        nodes = (
            ()
            if len(labeled) == len(topology.nodes)
            else topology.matching(topology.specs(workload)[0])
        )
        unlabeled = [node for node in nodes if node not in labeled]
        if unlabeled:
            steps.append(
                f"label {min(unlabeled)} and all other nodes with {key}, or the constraint excludes them"
            )
        steps.append(step)
    elif gap := _gap(topology, workload, binding[0]):
        steps.append(gap[2])

    if restart and not (cause and cause.code == "volume-affinity"):
        steps.append("restart the pods one at a time, so that the scheduler spreads them")
    return "; then ".join(steps)


def _could_block(topology: Topology, workload: Workload, key: str) -> bool:
    """Whether a new required constraint could conflict with the others. One over nodes comes with one over zones."""
    constraint = {"nodeTaintsPolicy": "Honor", "labelSelector": {"matchLabels": workload.labels}}
    kept = {
        t.key: t.obj | {"nodeTaintsPolicy": "Honor"}
        for t in terms_of(workload)
        if t.is_constraint and t.hard
    }
    zones = {ZONE: constraint | {"topologyKey": ZONE}} if topology.zoned else {}
    return spreading.blocks(
        topology, workload, [*(zones | kept | {key: constraint | {"topologyKey": key}}).values()]
    )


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
    return _over_places(Topology(inventory), _check_placement)


def _check_placement(topology: Topology, workload: Workload, key: str) -> Finding:
    domain = PLACES[key]
    subject = f"{workload} over {domain}s"
    if key == ZONE and not topology.zoned:
        return Finding.skipped(subject, ONE_ZONE, about=workload)

    counts = placed(topology.inventory, workload, key)
    domain_count = len(counts.keys() - {UNKNOWN})
    if domain_count < 2 and counts[UNKNOWN]:
        return _inconclusive(workload, subject, counts, key)

    return Finding.that(
        domain_count >= 2,
        subject,
        f"{counts.total()} of {workload.replicas} replicas are ready: {_listed(counts)}",
        rule=f"the replicas of a workload run on two {domain}s or more",
        remedy=_placement_remedy(topology, workload, key, counts) if domain_count < 2 else "",
        about=workload,
        name=str(workload),
        cause=f"its ready replicas share one {domain}" if domain_count else "no replica is ready",
        code=f"{'replicas-colocated' if domain_count else 'no-ready-replica'}:{domain}",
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
            "{object} {keeps|keep} too few replicas when a node or zone is lost",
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
    totals = _Totals()
    for workload in inventory.scalable:
        reason = inventory.redundancy_exemption(workload)
        if reason:
            yield Finding.not_applicable(workload, reason)
            continue

        for key, domain in PLACES.items():
            if key == ZONE and not topology.zoned:
                yield Finding.skipped(f"{workload} without a zone", ONE_ZONE, about=workload)
                continue

            counts = placed(inventory, workload, key)
            total = counts.total()
            unknown = counts[UNKNOWN]
            domain_counts = [(count, name) for name, count in counts.items() if name != UNKNOWN]
            lost, worst = max(domain_counts, default=(0, UNKNOWN))
            need, why = _need(inventory, workload, key, worst, totals)
            subject = (
                f"{workload} without {domain} {worst}"
                if domain_counts
                else f"{workload} without one {domain}"
            )
            if total - lost >= need > total - lost - unknown:  # it depends on where the others are
                yield _inconclusive(workload, subject, counts, key)
                continue

            remaining = f"{'fewer' if total > lost else 'no'} ready replicas would remain, {need} must ({why})"
            code = "below-min-available" if total > lost else "no-replica-remains"
            yield Finding.that(
                total - lost >= need,
                subject,
                f"{total - lost} of {total} ready replicas would remain, {need} must stay available ({why}); "
                f"now {_listed(counts)}",
                rule=f"the loss of one {domain} leaves as many ready replicas as the service needs",
                remedy=_placement_remedy(topology, workload, key, counts, need)
                if total - lost < need
                else "",
                about=workload,
                name=str(workload),
                cause=remaining if total else "no replica is ready",
                code=f"{code if total else 'no-ready-replica'}:{domain}",
            )

    yield from left_out(inventory)


def _placement_remedy(
    topology: Topology, workload: Workload, key: str, counts: Counter[str], need: int = 1
) -> str:
    """The steps that this workload still needs, so that ``need`` replicas survive the loss of a domain."""
    replicas = workload.replicas
    steps = []
    if counts.total() < replicas:
        steps.append("find out why not all replicas are ready (see AVL-RUN-001)")
    if len(topology.nodes) == 1:
        steps.append("add a second node")

    domains = max(2, len(topology.domains(topology.specs(workload), key)))
    if replicas - math.ceil(replicas / domains) < need:  # even a perfect spread is not enough
        enough = math.ceil(need * domains / (domains - 1))
        scale_up = shared_claims.qualified(
            workload, f"run at least {enough} replicas (spec.replicas)"
        )
        steps.append(
            scale_up
            if need == 1
            else f"{scale_up}, or lower minAvailable if the service needs fewer"
        )

    uneven = max(counts.values(), default=0) > math.ceil(replicas / domains)
    return "; then ".join(
        filter(None, [*steps, _spread_remedy(topology, workload, key, restart=uneven)])
    )


def _inconclusive(workload: Workload, subject: str, counts: Counter[str], key: str) -> Finding:
    reason = f"{_listed(counts)}: label the nodes with {key} to show where those pods run"
    return Finding.inconclusive(subject, reason, about=workload, name=str(workload))


def _need(
    inventory: Inventory, workload: Workload, key: str, lost: str, totals: _Totals
) -> tuple[int, str]:
    """The number of replicas that a service requires, and its source. ``maxUnavailable`` limits drains and does not
    count here. Pods of the budget's other workloads outside the ``lost`` domain count too."""
    for budget in inventory.budgets_of(workload):
        if (budget.get("spec") or {}).get("minAvailable") is None:
            continue
        if (id(budget), key) not in totals:
            workloads = inventory.selected_by(budget)
            ready = Counter(
                domain for w in workloads for domain in placed(inventory, w, key).elements()
            )
            totals[id(budget), key] = (
                sum(selected_replicas(inventory, budget, w) for w in workloads),
                ready,
            )

        expected, ready = totals[id(budget), key]
        other_pods = ready - placed(inventory, workload, key)
        least = desired_healthy(budget, expected) - (other_pods.total() - other_pods[lost])
        if least > 1:
            return least, f"{bound(budget)} of PodDisruptionBudget {budget['metadata']['name']}"
    return 1, "a service needs one"


def _listed(counts: Counter[str]) -> str:
    return ", ".join(f"{count} on {domain}" for domain, count in sorted(counts.items())) or "none"
