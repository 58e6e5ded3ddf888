"""Whether the scheduler can place the replacement of a lost replica."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_terminated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.text import listed
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads import node_affinity
from pytest_k8sha.rules.workloads.confinement import POD, confinement
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.rules.workloads.fixes import spreading
from pytest_k8sha.rules.workloads.fixes.planner import with_fixes
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Inventory, Workload
from pytest_k8sha.rules.workloads.remedies import for_any_kind
from pytest_k8sha.rules.workloads.scheduling import Obstacle, Scheduling
from pytest_k8sha.rules.workloads.spread_terms import CONSTRAINTS, Term, terms_of
from pytest_k8sha.rules.workloads.taints import tolerates
from pytest_k8sha.rules.workloads.topology import PLACES, REHEARSE, Topology, Volume
from pytest_k8sha.rules.workloads.unmanaged_pods import left_out

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge

RULE = "a required spread constraint leaves room for the replacement of a lost replica"
ONE_REPLICA = "one replica cannot be spread (see AVL-WRK-001)"
UNREACHABLE = [
    {"key": "node.kubernetes.io/unreachable", "effect": effect}
    for effect in ("NoSchedule", "NoExecute")
]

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
    for workload in inventory.scalable:
        if inventory.wanted(workload) < 2:
            yield Finding.not_applicable(workload, ONE_REPLICA)
        else:
            yield from _Replacement(topology, workload).results()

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
    def __init__(self, topology: Topology, workload: Workload) -> None:
        self._topology = topology
        self._inventory = topology.inventory
        self._workload = workload
        # It may be above its minimum.
        self._replicas = max(self._inventory.wanted(workload), workload.replicas)
        self._terms = [term for term in terms_of(workload) if term.hard]
        self._spec = topology.specs(workload)[0]
        self._ties = cache(partial(topology.ties, workload))
        self._notes: dict[str, None] = {}
        """The assumptions of a passing result, in order and without duplicates."""

    def results(self) -> list[Finding]:
        workload = self._workload
        volumes = self._topology.volumes(self._workload)
        results = [*filter(None, map(self._term, self._terms)), *self._volumes(volumes or [])]
        if volumes is None:
            reason = "listing PersistentVolumeClaims or PersistentVolumes is forbidden, so its volumes were not checked"
            results.append(Finding.inconclusive(workload, reason))

        if self._topology.nodes and not any(
            result.is_failed or result.is_inconclusive for result in results
        ):
            results += filter(None, self._together())

        if any(
            r.is_failed or r.is_inconclusive or r.subject == self._subject(HOST) for r in results
        ):
            return results

        observation = (
            "its constraints leave a node for a lost replica (free resources are not evaluated)"
        )
        return [Finding.passed(workload, "; ".join([observation, *self._notes])), *results]

    def _term(self, term: Term) -> Finding | None:
        misspelt = term.key not in PLACES and MISSPELT_KEY.fullmatch(term.key)
        if not self._inventory.domains_by_node(term.key) and (misspelt or self._topology.nodes):
            # Such anti-affinity has no effect.
            return self._unknown_key(term) if term.is_constraint else None
        if not term.selects_self:
            return None
        if len(self._ties(term.key)) >= max(1, len(self._inventory.pods_of(self._workload))):
            return None  # the volumes decide
        if term.is_constraint:
            return self._constraint(term)
        return self._anti_affinity(term)

    def _unknown_key(self, term: Term) -> Finding | None:
        match = MISSPELT_KEY.fullmatch(term.key) if term.key not in PLACES else None
        remedy = f"label the nodes with {term.key}, or set {term.field}.topologyKey to a label that they have"
        if match:
            remedy = f"set {term.field}.topologyKey: {HOST if match['host'] else ZONE}"

        observation = (
            f"no node has the label {term.key}, so DoNotSchedule keeps every new pod Pending"
        )
        failure = self._failure(
            term.key, "unknown-topology-key", observation, remedy, f"{term.field}.topologyKey"
        )
        if match:
            return failure

        return self._unless_added(failure, term.key, 1)

    def _constraint(self, term: Term) -> Finding | None:
        key = term.key
        skew = term.max_skew
        least = term.min_domains
        replicas = self._replicas
        domain = PLACES.get(key, key)
        honors = term.honors
        excluded = term.obj.get("nodeAffinityPolicy") == "Ignore" and (
            self._topology.domains([{}], key, taints=False)
            - self._topology.domains([self._spec], key, taints=False)
        )
        if honors and least == 1 and not excluded:
            return None

        left = len(self._inventory.room(self._workload, key)) - 1
        needed = math.ceil(replicas / skew) - left
        if needed <= 0:
            return None

        lower = f"lower {term.field}.minDomains to {max(1, left)}"
        if not honors:
            field = f"{term.field}.nodeTaintsPolicy"
            effect = f"a lost {domain} still counts as an empty one, and replacements stay Pending until it is back"
            observation = f"nodeTaintsPolicy Ignore with maxSkew {skew}: {effect}"
            remedy = f"set {field}: Honor" + (f", and {lower}" if 0 < left < least else "")
            failure = self._failure(key, "node-taints-ignored", observation, remedy, field)
            return self._unless_added(failure, key, needed)

        if excluded:
            field = f"{term.field}.nodeAffinityPolicy"
            observation = (
                f"nodeAffinityPolicy Ignore: a {domain} that its node selector excludes counts as an empty one, so "
                f"after one is lost, the other {domain}s fit {max(0, left) * skew} of {replicas} replicas"
            )
            failure = self._failure(
                key, "node-affinity-ignored", observation, f"set {field}: Honor", field
            )
            return self._unless_added(failure, key, needed)
        if not 0 <= left < least:
            return None

        effect = f"the other {domain}s fit {left * skew} of {replicas} replicas, and the others stay Pending"
        observation = f"minDomains {least} with maxSkew {skew}: after one is lost, {effect}"
        remedy = f"{lower}, or add {domain}s" if left else self._more_domains(key)
        failure = self._failure(key, "min-domains", observation, remedy, f"{term.field}.minDomains")
        return self._unless_added(failure, key, min(needed, least - left))

    def _anti_affinity(self, term: Term) -> Finding | None:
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
        alternative = f"if two replicas may share a {domain}, use {CONSTRAINTS} with nodeTaintsPolicy: Honor instead"
        remedy = self._more_domains(key) + (f", or, {alternative}" if count > 1 else "")
        failure = self._failure(key, "anti-affinity-without-spare", observation, remedy, term.field)
        return self._unless_added(failure, key, replicas + 1 - count)

    def _more_domains(self, key: str) -> str:
        selectors = " and ".join(
            f"{name} {text}" for name, text in node_affinity.describe(self._spec).items()
        )
        return f"add {PLACES.get(key, key)}s" + (f" that match {selectors}" if selectors else "")

    def _volumes(self, volumes: list[Volume]) -> Iterator[Finding]:
        topology = self._topology
        workload = self._workload
        for volume in volumes if topology.nodes else ():
            mounting = topology.matching(volume.affinity, taints=False)
            if any(mounting & topology.matching(spec) for spec in topology.specs(workload)):
                continue

            affinity = node_affinity.describe(volume.affinity)["affinity.nodeAffinity"]
            volume_text = f"PersistentVolume {volume.name}, which requires {affinity}"
            text = f"no node that accepts {volume.pod} can mount {volume_text}"
            remedy = f"add a node with {affinity} that accepts the pod, or restore the data into a new volume"
            failure = self._failure(
                HOST, "volume-node-affinity-conflict", text, remedy, f"{POD}.volumes"
            )
            result = self._unless_added(failure, HOST, 1, volume.pod)
            if result:
                yield result
                return

        for key, domain in PLACES.items():
            ties = list(self._ties(key).values())
            names = listed(ties, LISTED)
            cause = (
                confinement(topology, workload, key)
                if ties and (key == HOST or topology.zoned)
                else None
            )
            if (
                cause
                and len({tie.domain for tie in ties}) == 1
                and len(ties) >= len(self._inventory.pods_of(workload))
            ):
                observation = f"the loss of {domain} {ties[0].domain} stops all replicas, and none can move: {names}"
                yield self._failure(
                    key, "volumes-in-one-domain", observation, cause.remedy, cause.field
                )
            elif ties:
                yield self._skipped(
                    key, f"{names}; such a replica is not replaced while its {domain} is down"
                )

    def _together(self) -> Iterator[Finding | None]:
        """The worst obstacle for a node and for a zone, with all terms, node selectors, taints and volumes at once."""
        topology = self._topology
        workload = self._workload
        lasting = [
            t for t in self._spec.get("tolerations") or () if t.get("tolerationSeconds") is None
        ]
        if any(tolerates(toleration, taint) for toleration in lasting for taint in UNREACHABLE):
            yield self._skipped(
                HOST, "its pods tolerate an unreachable node, so a lost replica may stay on it"
            )

        cause = topology.dependence(workload)
        if cause:
            yield Finding.inconclusive(
                workload, f"the node of a replacement also depends on {cause}; {REHEARSE}"
            )
            return

        pods = [pod for pod in self._inventory.pods_of(workload) if not is_terminated(pod)]
        every = Scheduling(topology, workload, pods, workload.replicas).obstacles()
        # Those are named.
        obstacles = [o for o in every if o.terms or not (o.certain and self._ties(o.key))]
        for of_domain in filter(None, ([o for o in obstacles if o.key == key] for key in PLACES)):
            yield self._blocked(max(of_domain, key=lambda o: (bool(o.terms), o.certain)))

    def _blocked(self, obstacle: Obstacle) -> Finding | None:
        key, event, certain, terms, pod, pending = obstacle
        rules = " and ".join(
            f"{term.description} over {PLACES.get(term.key, term.key)}s" for term in terms
        )
        cause = (
            "no other node accepts it"
            if certain
            else "there are too many possible placements to evaluate"
        )
        cause = f"no remaining node satisfies {rules}" if rules else cause
        observation = f"{event}, a replica {'stays' if certain else 'may stay'} Pending: {cause}"
        constraint = min(
            (t for t in terms if t.is_constraint), key=lambda term: term.key != HOST, default=None
        )
        tie = self._ties(HOST).get(pod) or self._ties(ZONE).get(pod)
        if not certain:
            result = Finding.inconclusive(
                self._subject(key), f"{observation}; {REHEARSE}", about=self._workload
            )
        elif constraint:
            code = "volumes-exceed-max-skew" if tie else "constraints-conflict"
            field = constraint.field
            remedy = (
                f"set {field}.whenUnsatisfiable: ScheduleAnyway, so that it is only a preference"
            )
            result = self._failure(
                constraint.key, code, f"{observation}; {tie}" if tie else observation, remedy, field
            )
        elif terms and not tie:
            result = self._failure(
                key, "no-spare-node", observation, self._more_domains(terms[0].key), terms[0].field
            )
        else:
            result = self._skipped(key, observation)

        lacking = (
            HOST if any(term.key == HOST for term in terms) else terms[0].key if terms else key
        )
        return self._unless_added(result, lacking, pending if lacking == HOST else 1, pod)

    def _unless_added(
        self, failure: Finding, key: str, needed: int, pod: str = ""
    ) -> Finding | None:
        """None if an autoscaler would add the ``needed`` domains where the volumes of ``pod`` are, and an inconclusive
        result if that is unknown."""
        domains = {name: tie.domain for name in PLACES if (tie := self._ties(name).get(pod))}
        spec = {**self._spec, "nodeSelector": (self._spec.get("nodeSelector") or {}) | domains}
        growth = self._topology.autoscalers.growth(
            spec, key, self._inventory.room(self._workload, key), needed
        )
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
        subject = self._subject(key)
        code = f"{code}:{PLACES.get(key, key)}"
        about = self._workload
        return Finding.failed(
            subject,
            observation,
            rule=RULE,
            remedy=remedy,
            about=about,
            field=field,
            name=str(about),
            code=code,
        )
