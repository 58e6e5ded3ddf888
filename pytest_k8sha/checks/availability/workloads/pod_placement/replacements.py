"""Whether the scheduler can place the replacement of a lost replica."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.fixes import spreading
from pytest_k8sha.checks.availability.workloads.fixes.planner import with_fixes
from pytest_k8sha.checks.availability.workloads.pod_placement.confinement import POD, confinement
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.taints import UNREACHABLE, tolerates_forever
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.scheduler.search import Obstacle, Scheduling
from pytest_k8sha.models.scheduler.spread_terms import CONSTRAINTS, Term, terms_of
from pytest_k8sha.models.scheduler.topology import PLACES, REHEARSE, Topology
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.model import PLACEHOLDER, Inventory, Workload
from pytest_k8sha.models.workloads.remedies import for_any_kind
from pytest_k8sha.models.workloads.unmanaged_pods import left_out

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.scheduler.volumes import Tie, Volume

RULE = "a required spread constraint leaves room for the replacement of a lost replica"
ONE_REPLICA = "one replica cannot be spread (see AVL-WRK-001)"

MISSPELT_KEY = re.compile(
    r"(?:topology\.|node\.)?(?:kubernetes|k8s)\.io/(?:(?P<host>host(?:-?name)?|node)|zones?)",
    re.IGNORECASE,
)
"""Matches `HOST`, `ZONE` and their usual misspellings, which no node has."""

LISTED = 5
"""The number of volumes that a result names."""


@for_any_kind
def replaceable(inventory: Inventory) -> Iterator[Finding]:
    """A required spread leaves room for the replacement of a lost replica, on existing nodes or on nodes that an
    autoscaler would add.

    The nodes of a lost zone stay registered. With the default ``nodeTaintsPolicy: Ignore`` the scheduler counts that
    zone as empty, so every other zone accepts at most ``maxSkew`` replicas. The same happens when fewer than
    ``minDomains`` zones remain. Required anti-affinity needs one more domain than there are replicas. A pod with a
    zonal or local volume is never rescheduled elsewhere, which is a failure only if no other replica runs elsewhere.
    Terms that each leave room are then evaluated together.
    """
    topology = Topology(inventory)
    return for_spreadable(inventory, lambda workload: _Replacement(topology, workload).results())


def for_spreadable(
    inventory: Inventory, judge: Callable[[Workload], list[Finding]]
) -> Iterator[Finding]:
    """Yields the results of ``judge`` for each workload with several replicas, and why the others are left out."""
    for workload in inventory.scalable:
        if inventory.wanted(workload) < 2:
            yield Finding.not_applicable(workload, ONE_REPLICA)
        elif inventory.is_placeholder(workload):
            yield Finding.not_applicable(workload, PLACEHOLDER)
        else:
            yield from judge(workload)

    yield from left_out(inventory)


@check(
    "AVL-SPR-002",
    "A required spread constraint leaves room for the replacement of a lost replica",
    severity="medium",
    impact="observe",
    why="The scheduler counts a lost zone as an empty one by default, and keeps every replacement Pending until "
    "that zone is back. A zonal or local volume keeps its pod from moving at all.",
    remedy="Set nodeTaintsPolicy: Honor in topologySpreadConstraints with whenUnsatisfiable: DoNotSchedule.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: replaceable(manifests.inventory),
    causes=[
        Cause(
            "no-room-for-replacement",
            "loss",
            "{object} {has|have} scheduling constraints that leave no room to replace a lost replica",
        )
    ],
    on_copy="configuration",
    tags=["fix-taints-policy"],
)
def check_replaceable(inventory: Inventory, judge: Judge) -> None:
    """- Two required constraints can exclude each other: with 18 replicas on six nodes in three zones,
      the last node of a zone may not take the pods of its drained neighbour. The check applies
      spread constraints, anti-affinity, host ports, node selectors, taints and volumes together,
      for the restart of a pod, the drain or loss of a node, and the loss of a zone. It fails if a
      replica stays Pending whichever nodes the scheduler chooses. It is inconclusive if that
      depends on the choice, on earlier drains (it follows up to 30 placements), on pod affinity or
      on the pods of other workloads. It does not evaluate free resources, quotas or volume limits.
      `k8sha whatif` does. A patch requires only the constraints that pass this evaluation, and sets
      `ScheduleAnyway` for the other.
    - The check fails for a `topologyKey` that no node has.
    - A pod with a zonal or local volume cannot move. If other replicas run elsewhere, the check
      reports the volume and skips that topology domain. It fails if all volumes are in one zone or
      on one node, if they violate `maxSkew`, or if no node can mount one of them.
    - A node counts as available if a Karpenter NodePool would add it, given its requirements,
      taints and limits, or if Cluster Autoscaler's node groups are below their maximum size. If
      that cannot be determined, the result is inconclusive.
    """
    judge.add(with_fixes(inventory, replaceable(inventory), spreading.fix))


class _Replacement:
    """Judges one workload: first each required term and each volume alone, and then all of them together."""

    def __init__(self, topology: Topology, workload: Workload) -> None:
        self._topology = topology
        self._inventory = topology.inventory
        self._workload = workload
        # An autoscaler may have scaled it above its minimum.
        self._replicas = max(self._inventory.wanted(workload), workload.replicas)
        self._terms = [term for term in terms_of(workload) if term.hard]
        self._spec = topology.specs(workload)[0]
        self._ties = cache(partial(topology.ties, workload))
        self._notes: dict[str, None] = {}
        """The assumptions of a passing result, in order and without duplicates."""

    def results(self) -> list[Finding]:
        """Returns the findings of the workload. They begin with a pass if no obstacle was found."""
        workload = self._workload
        volumes = self._topology.volumes(workload)

        results = []
        for term in self._terms:
            result = self._judge_term(term)
            if result is not None:
                results.append(result)

        results.extend(self._judge_volumes(volumes or []))
        if volumes is None:
            reason = "listing PersistentVolumeClaims or PersistentVolumes is forbidden, so its volumes were not checked"
            results.append(Finding.inconclusive(workload, reason))

        if self._topology.nodes and not _has_failed_or_inconclusive(results):
            results.extend(self._judge_together())

        # A replica that cannot leave its zone is only named. One that cannot leave its node is never replaced.
        is_skipped_for_nodes = any(result.subject == self._subject(HOSTNAME) for result in results)
        if _has_failed_or_inconclusive(results) or is_skipped_for_nodes:
            return results

        observation = (
            "its constraints leave a node for a lost replica (free resources are not evaluated)"
        )
        return [Finding.passed(workload, "; ".join([observation, *self._notes])), *results]

    def _judge_term(self, term: Term) -> Finding | None:
        """Returns None if this required term, taken alone, leaves room for a replacement."""
        # Without nodes, as in the linter, only a misspelt key is known to be on no node.
        is_on_no_node = not self._inventory.domains_by_node(term.key)
        if is_on_no_node and (_meant_key(term.key) or self._topology.nodes):
            if not term.is_constraint:
                return None  # such anti-affinity has no effect
            return self._judge_unknown_key(term)

        if not term.selects_self:
            return None
        if len(self._ties(term.key)) >= max(1, len(self._inventory.pods_of(self._workload))):
            return None  # no pod can leave its domain, so the volumes decide
        if term.is_constraint:
            return self._judge_constraint(term)
        return self._judge_anti_affinity(term)

    def _judge_unknown_key(self, term: Term) -> Finding | None:
        key = term.key
        field = f"{term.field}.topologyKey"
        observation = f"no node has the label {key}, so DoNotSchedule keeps every new pod Pending"

        meant = _meant_key(key)
        if meant:  # no autoscaler adds a node with a misspelt label
            remedy = f"set {field}: {meant}"
            return self._failure(key, "unknown-topology-key", observation, remedy, field)

        remedy = f"label the nodes with {key}, or set {field} to a label that they have"
        failure = self._failure(key, "unknown-topology-key", observation, remedy, field)
        return self._unless_added(failure, key, 1)

    def _judge_constraint(self, term: Term) -> Finding | None:
        """Judges whether a required topologySpreadConstraint leaves room after the loss of a
        domain.

        The scheduler lets a domain have maxSkew more pods than the emptiest one. In three cases
        it takes that minimum to be 0, so that each domain accepts only maxSkew replicas: the
        lost domain still counts (nodeTaintsPolicy: Ignore), an excluded domain counts
        (nodeAffinityPolicy: Ignore), or fewer than minDomains remain.
        """
        key = term.key
        skew = term.max_skew
        min_domains = term.min_domains
        replicas = self._replicas
        domain = PLACES.get(key, key)
        counts_excluded = self._counts_excluded_domains(term)
        if term.honors and min_domains == 1 and not counts_excluded:
            return None

        left = len(self._inventory.room(self._workload, key)) - 1  # the domains after the loss
        missing = math.ceil(replicas / skew) - left  # with at most maxSkew replicas in each
        if missing <= 0:
            return None

        lower = f"lower {term.field}.minDomains to {max(1, left)}"
        if not term.honors:
            field = f"{term.field}.nodeTaintsPolicy"
            effect = f"a lost {domain} still counts as an empty one, and replacements stay Pending until it is back"
            observation = f"nodeTaintsPolicy Ignore with maxSkew {skew}: {effect}"
            remedy = f"set {field}: Honor"
            if 0 < left < min_domains:
                remedy = f"{remedy}, and {lower}"
            failure = self._failure(key, "node-taints-ignored", observation, remedy, field)
            return self._unless_added(failure, key, missing)

        if counts_excluded:
            field = f"{term.field}.nodeAffinityPolicy"
            observation = (
                f"nodeAffinityPolicy Ignore: a {domain} that its node selector excludes counts as an empty one, so "
                f"after one is lost, the other {domain}s fit {max(0, left) * skew} of {replicas} replicas"
            )
            remedy = f"set {field}: Honor"
            failure = self._failure(key, "node-affinity-ignored", observation, remedy, field)
            return self._unless_added(failure, key, missing)

        if not 0 <= left < min_domains:
            return None

        effect = f"the other {domain}s fit {left * skew} of {replicas} replicas, and the others stay Pending"
        observation = f"minDomains {min_domains} with maxSkew {skew}: after one is lost, {effect}"
        remedy = f"{lower}, or add {domain}s" if left else self._more_domains(key)
        failure = self._failure(key, "min-domains", observation, remedy, f"{term.field}.minDomains")
        return self._unless_added(failure, key, min(missing, min_domains - left))

    def _counts_excluded_domains(self, term: Term) -> bool:
        """Whether a constraint counts a domain that the node selector excludes, and that therefore stays empty."""
        if term.obj.get("nodeAffinityPolicy") != "Ignore":
            return False

        every = self._topology.domains([{}], term.key, taints=False)
        selected = self._topology.domains([self._spec], term.key, taints=False)
        return bool(every - selected)

    def _judge_anti_affinity(self, term: Term) -> Finding | None:
        key = term.key
        replicas = self._replicas
        count = len(self._inventory.room(self._workload, key))
        domain = PLACES.get(key, key)
        if not self._topology.nodes or count > replicas:
            return None

        need = f"{replicas + 1} {domain}s to replace a lost one"
        observation = (
            f"required anti-affinity and {replicas} replicas need {need}; {count} can run it"
        )
        remedy = self._more_domains(key)
        if count > 1:
            alternative = f"use {CONSTRAINTS} with nodeTaintsPolicy: Honor instead"
            remedy = f"{remedy}, or, if two replicas may share a {domain}, {alternative}"

        failure = self._failure(key, "anti-affinity-without-spare", observation, remedy, term.field)
        return self._unless_added(failure, key, replicas + 1 - count)

    def _more_domains(self, key: str) -> str:
        """Returns the remedy that adds nodes or zones."""
        remedy = f"add {PLACES.get(key, key)}s"
        selectors = [f"{name} {text}" for name, text in node_affinity.describe(self._spec).items()]
        if not selectors:
            return remedy
        return f"{remedy} that match {' and '.join(selectors)}"

    def _judge_volumes(self, volumes: list[Volume]) -> Iterator[Finding]:
        if self._topology.nodes:
            for volume in volumes:
                conflict = self._judge_mount(volume)
                if conflict is not None:
                    yield conflict
                    return

        for key in PLACES:
            ties = list(self._ties(key).values())
            if ties:
                yield self._judge_ties(key, ties)

    def _judge_mount(self, volume: Volume) -> Finding | None:
        """Fails if no node both accepts the pod and can mount its volume."""
        topology = self._topology
        mounting = topology.matching(volume.affinity, taints=False)
        if any(mounting & topology.matching(spec) for spec in topology.specs(self._workload)):
            return None

        affinity = node_affinity.describe(volume.affinity)["affinity.nodeAffinity"]
        volume_text = f"PersistentVolume {volume.name}, which requires {affinity}"
        text = f"no node that accepts {volume.pod} can mount {volume_text}"
        remedy = f"add a node with {affinity} that accepts the pod, or restore the data into a new volume"
        field = f"{POD}.volumes"
        failure = self._failure(HOSTNAME, "volume-node-affinity-conflict", text, remedy, field)
        return self._unless_added(failure, HOSTNAME, 1, volume.pod)

    def _judge_ties(self, key: str, ties: list[Tie]) -> Finding:
        """Fails if volumes tie all replicas to the same domain. Otherwise names the replicas that cannot move."""
        domain = PLACES[key]
        names = listed(ties, LISTED)

        cause = None
        if key == HOSTNAME or self._topology.zoned:
            cause = confinement(self._topology, self._workload, key)

        is_one_domain = len({tie.domain for tie in ties}) == 1
        are_all_tied = len(ties) >= len(self._inventory.pods_of(self._workload))
        if not (cause and is_one_domain and are_all_tied):
            reason = f"{names}; such a replica is not replaced while its {domain} is down"
            return self._skipped(key, reason)

        observation = (
            f"the loss of {domain} {ties[0].domain} stops all replicas, and none can move: {names}"
        )
        return self._failure(key, "volumes-in-one-domain", observation, cause.remedy, cause.field)

    def _judge_together(self) -> Iterator[Finding]:
        """Yields the worst obstacle for a node and for a zone, with all filters at once."""
        workload = self._workload
        if _tolerates_unreachable_node(self._spec):
            reason = "its pods tolerate an unreachable node, so a lost replica may stay on it"
            yield self._skipped(HOSTNAME, reason)

        cause = self._topology.dependence(workload)
        if cause:
            reason = f"the node of a replacement also depends on {cause}; {REHEARSE}"
            yield Finding.inconclusive(workload, reason)
            return

        pods = self._inventory.live_pods(workload)
        by_key: dict[str, list[Obstacle]] = {key: [] for key in PLACES}
        for obstacle in Scheduling(self._topology, workload, pods, workload.replicas).obstacles():
            # `_judge_ties` has already named the pods that a volume keeps from moving.
            is_named = not obstacle.terms and obstacle.certain and self._ties(obstacle.key)
            if not is_named:
                by_key[obstacle.key].append(obstacle)

        for obstacles in by_key.values():
            if not obstacles:
                continue

            worst = max(obstacles, key=lambda obstacle: (bool(obstacle.terms), obstacle.certain))
            key, missing = _missing_domains(worst)
            result = self._unless_added(self._judge_obstacle(worst), key, missing, worst.pod)
            if result is not None:
                yield result

    def _judge_obstacle(self, obstacle: Obstacle) -> Finding:
        key = obstacle.key
        observation = _describe(obstacle)
        tie = self._ties(HOSTNAME).get(obstacle.pod) or self._ties(ZONE).get(obstacle.pod)
        if not obstacle.certain:
            reason = f"{observation}; {REHEARSE}"
            return Finding.inconclusive(self._subject(key), reason, about=self._workload)

        constraints = [term for term in obstacle.terms if term.is_constraint]
        if constraints:
            # Relax the one over nodes, so that the spread over zones stays required.
            relaxed = min(constraints, key=lambda term: term.key != HOSTNAME)
            field = relaxed.field
            remedy = (
                f"set {field}.whenUnsatisfiable: ScheduleAnyway, so that it is only a preference"
            )
            code = "constraints-conflict"
            if tie:
                code = "volumes-exceed-max-skew"
                observation = f"{observation}; {tie}"
            return self._failure(relaxed.key, code, observation, remedy, field)

        if obstacle.terms and not tie:
            term = obstacle.terms[0]
            remedy = self._more_domains(term.key)
            return self._failure(key, "no-spare-node", observation, remedy, term.field)

        return self._skipped(key, observation)

    def _unless_added(
        self, failure: Finding, key: str, needed: int, pod: str = ""
    ) -> Finding | None:
        """Returns the failure, unless a node autoscaler would add the ``needed`` domains of ``key``.

        The result is inconclusive if that is unknown. New nodes must be where the volumes of ``pod`` are.
        """
        selector = dict(self._spec.get("nodeSelector") or {})
        for label in PLACES:
            tie = self._ties(label).get(pod)
            if tie:
                selector[label] = tie.domain

        spec = self._spec | {"nodeSelector": selector}
        existing = self._inventory.room(self._workload, key)
        growth = self._topology.autoscalers.growth(spec, key, existing, needed)
        if growth.domains >= needed:
            self._notes[growth.reason] = None
            return None
        if not growth.reason:
            return failure

        observation = f"{failure.seen}; {growth.reason}"
        if growth.possibly:
            return Finding.inconclusive(
                failure.subject, observation, name=failure.name, about=self._workload
            )

        return replace(failure, seen=observation, cause=failure.seen)

    def _subject(self, key: str) -> str:
        return f"{self._workload} over {PLACES.get(key, key)}s"

    def _skipped(self, key: str, reason: str) -> Finding:
        return Finding.skipped(self._subject(key), reason, about=self._workload)

    def _failure(self, key: str, code: str, observation: str, remedy: str, field: str) -> Finding:
        return Finding.failed(
            self._subject(key),
            observation,
            rule=RULE,
            remedy=remedy,
            about=self._workload,
            field=field,
            name=str(self._workload),
            code=f"{code}:{PLACES.get(key, key)}",
        )


def _has_failed_or_inconclusive(results: list[Finding]) -> bool:
    return any(result.is_failed or result.is_inconclusive for result in results)


def _meant_key(key: str) -> str:
    """Returns `HOST` or `ZONE` for a misspelling of it; empty for any other key."""
    match = MISSPELT_KEY.fullmatch(key)
    if key in PLACES or not match:
        return ""
    return HOSTNAME if match["host"] else ZONE


def _tolerates_unreachable_node(spec: Object) -> bool:
    tolerations = spec.get("tolerations") or ()
    taints = [{"key": UNREACHABLE, "effect": effect} for effect in ("NoSchedule", "NoExecute")]
    return any(tolerates_forever(tolerations, taint) for taint in taints)


def _describe(obstacle: Obstacle) -> str:
    rules = [
        f"{term.description} over {PLACES.get(term.key, term.key)}s" for term in obstacle.terms
    ]
    if rules:
        cause = f"no remaining node satisfies {' and '.join(rules)}"
    elif obstacle.certain:
        cause = "no other node accepts it"
    else:
        cause = "there are too many possible placements to evaluate"

    stays = "stays" if obstacle.certain else "may stay"
    return f"{obstacle.event}, a replica {stays} Pending: {cause}"


def _missing_domains(obstacle: Obstacle) -> tuple[str, int]:
    """Returns the topology key and the number of the new domains that would remove an obstacle."""
    keys = [term.key for term in obstacle.terms] or [obstacle.key]
    if HOSTNAME in keys:
        return HOSTNAME, obstacle.pending
    return keys[0], 1
