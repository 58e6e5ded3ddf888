"""Whether the scheduler can place the replacement of a lost replica."""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads import node_affinity
from pytest_k8sha.rules.workloads.confinement import POD, confinement
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.rules.workloads.fixes import spreading
from pytest_k8sha.rules.workloads.fixes.planner import with_fixes
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Inventory, Object, Workload
from pytest_k8sha.rules.workloads.remedies import for_any_kind
from pytest_k8sha.rules.workloads.results import listed
from pytest_k8sha.rules.workloads.spread_terms import CONSTRAINTS, Term, terms_of
from pytest_k8sha.rules.workloads.topology import PLACES, Tie, Topology, Volume
from pytest_k8sha.rules.workloads.unmanaged_pods import left_out

if TYPE_CHECKING:
    from pytest_k8sha.rules.judge import Judge

RULE = "a required spread constraint leaves room for the replacement of a lost replica"
ONE_REPLICA = "one replica cannot be spread (see AVL-WRK-001)"

MISSPELT_KEY = re.compile(
    r"(?:topology\.|node\.)?(?:kubernetes|k8s)\.io/(?:(?P<host>host(?:-?name)?|node)|zones?)", re.IGNORECASE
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
    """
    topology = Topology(inventory)
    for workload in inventory.scalable:
        if inventory.wanted(workload) < 2:
            yield Finding.skipped(workload, ONE_REPLICA)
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
            "{object} {has|have} a spread constraint that leaves no room to replace a lost replica",
        )
    ],
    on_copy="configuration",
)
def check_replaceable(inventory: Inventory, judge: Judge) -> None:
    judge.add(with_fixes(inventory, replaceable(inventory), spreading.fix))


class _Replacement:
    def __init__(self, topology: Topology, workload: Workload) -> None:
        self._topology, self._inventory, self._workload = topology, topology.inventory, workload
        self._replicas = max(self._inventory.wanted(workload), workload.replicas)  # it may be above its minimum
        self._terms = [term for term in terms_of(workload) if term.hard]
        self._spec = topology.specs(workload)[0]
        self._ties = cache(partial(topology.ties, workload))
        self._notes: dict[str, None] = {}
        """The assumptions of a passing result, in order and without duplicates."""
        self._is_node_bound = False
        """Whether a volume keeps a replica on its node."""

    def results(self) -> list[Finding]:
        workload, volumes = self._workload, self._topology.volumes(self._workload)
        results = [*filter(None, map(self._term, self._terms)), *self._volumes(volumes or [])]
        if volumes is None:
            reason = "listing PersistentVolumeClaims or PersistentVolumes is forbidden, so its volumes were not checked"
            results.append(Finding.inconclusive(workload, reason))
        if self._is_node_bound or any(result.is_failed or result.is_inconclusive for result in results):
            return results
        where = "on another node that can mount its volume" if volumes else "elsewhere"
        observation = "; ".join([f"a lost replica can be placed {where}", *self._notes])
        return [Finding.passed(workload, observation), *results]

    def _term(self, term: Term) -> Finding | None:
        misspelt = term.key not in PLACES and MISSPELT_KEY.fullmatch(term.key)
        if not self._inventory.domains_by_node(term.key) and (misspelt or self._topology.nodes):
            return self._unknown_key(term) if term.is_constraint else None  # such anti-affinity has no effect
        if not term.selects_self:
            return None
        ties = self._ties(term.key)
        if ties and len(ties) >= len(self._inventory.pods_of(self._workload)):
            return self._skewed_volumes(term, ties.values()) if term.is_constraint else None
        return self._constraint(term) if term.is_constraint else self._anti_affinity(term)

    def _unknown_key(self, term: Term) -> Finding | None:
        match = MISSPELT_KEY.fullmatch(term.key) if term.key not in PLACES else None
        remedy = f"label the nodes with {term.key}, or set {term.field}.topologyKey to a label that they have"
        if match:
            remedy = f"set {term.field}.topologyKey: {HOST if match['host'] else ZONE}"
        observation = f"no node has the label {term.key}, so DoNotSchedule keeps every new pod Pending"
        failure = self._failure(term.key, "unknown-topology-key", observation, remedy, f"{term.field}.topologyKey")
        return failure if match else self._unless_added(failure, term.key, 1)

    def _constraint(self, term: Term) -> Finding | None:
        key, skew, least, replicas = term.key, term.max_skew, term.min_domains, self._replicas
        domain, honors = PLACES.get(key, key), term.obj.get("nodeTaintsPolicy") == "Honor"
        excluded = term.obj.get("nodeAffinityPolicy") == "Ignore" and (
            self._topology.domains([{}], key, taints=False) - self._topology.domains([self._spec], key, taints=False)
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
            observation = (
                f"nodeTaintsPolicy Ignore with maxSkew {skew}: "
                f"a lost {domain} still counts as an empty one, and replacements stay Pending until it is back"
            )
            remedy = f"set {field}: Honor" + (f", and {lower}" if 0 < left < least else "")
            return self._unless_added(
                self._failure(key, "node-taints-ignored", observation, remedy, field), key, needed
            )
        if excluded:
            field = f"{term.field}.nodeAffinityPolicy"
            observation = (
                f"nodeAffinityPolicy Ignore: a {domain} that its node selector excludes counts as an empty one, so "
                f"after one is lost, the other {domain}s fit {max(0, left) * skew} of {replicas} replicas"
            )
            failure = self._failure(key, "node-affinity-ignored", observation, f"set {field}: Honor", field)
            return self._unless_added(failure, key, needed)
        if not 0 <= left < least:
            return None
        observation = (
            f"minDomains {least} with maxSkew {skew}: after one is lost, the other {domain}s fit {left * skew} of "
            f"{replicas} replicas, and the others stay Pending"
        )
        remedy = f"{lower}, or add {domain}s" if left else self._more_domains(key)
        failure = self._failure(key, "min-domains", observation, remedy, f"{term.field}.minDomains")
        return self._unless_added(failure, key, min(needed, least - left))

    def _anti_affinity(self, term: Term) -> Finding | None:
        key, replicas = term.key, self._replicas
        count, domain = len(self._inventory.room(self._workload, key)), PLACES.get(key, key)
        if not self._topology.nodes or count > replicas:
            return None
        observation = (
            f"required anti-affinity and {replicas} replicas need {replicas + 1} {domain}s to replace a lost one; "
            f"{count} can run it"
        )
        remedy = self._more_domains(key)
        if count > 1:
            remedy += (
                f", or, if two replicas may share a {domain}, use {CONSTRAINTS} with nodeTaintsPolicy: Honor instead"
            )
        failure = self._failure(key, "anti-affinity-without-spare", observation, remedy, term.field)
        return self._unless_added(failure, key, replicas + 1 - count)

    def _more_domains(self, key: str) -> str:
        selectors = " and ".join(f"{name} {text}" for name, text in node_affinity.describe(self._spec).items())
        return f"add {PLACES.get(key, key)}s" + (f" that match {selectors}" if selectors else "")

    def _skewed_volumes(self, term: Term, ties: Collection[Tie]) -> Finding | None:
        """A pod returns to the domain of its volume only if the constraint allows one more pod there."""
        by_domain, counts = {tie.domain: tie for tie in ties}, Counter(tie.domain for tie in ties)
        domains = self._topology.domains([self._spec], term.key, taints=term.obj.get("nodeTaintsPolicy") == "Honor")
        fewest = min((counts[name] for name in domains), default=0) if len(domains) >= term.min_domains else 0
        [(fullest, most)] = counts.most_common(1)
        if not domains or most - fewest <= term.max_skew:
            return None
        domain = PLACES.get(term.key, term.key)
        return self._failure(
            term.key,
            "volumes-exceed-max-skew",
            f"{most} of its volumes are in {domain} {fullest} and {fewest} in another, but maxSkew is {term.max_skew}, "
            f"so a recreated pod stays Pending: {by_domain[fullest]}",
            f"raise {term.field}.maxSkew to {most - fewest} until a replica has a new volume in the other {domain}",
            f"{term.field}.maxSkew",
        )

    def _volumes(self, volumes: list[Volume]) -> Iterator[Finding]:
        if not volumes:
            return
        topology, workload = self._topology, self._workload
        for volume in volumes if topology.nodes else ():
            if self._nodes_for(volume):
                continue
            affinity = node_affinity.describe(volume.affinity)["affinity.nodeAffinity"]
            failure = self._failure(
                HOST,
                "volume-node-affinity-conflict",
                f"no node that accepts {volume.pod} can mount PersistentVolume {volume.name}, which "
                f"requires {affinity}",
                f"add a node with {affinity} that accepts the pod, or restore the data into a new volume",
                f"{POD}.volumes",
            )
            if result := self._unless_added(failure, HOST, 1, volume):
                yield result
                return
        for key, domain in PLACES.items():
            ties = list(self._ties(key).values())
            names = listed(ties, LISTED)
            cause = confinement(topology, workload, key) if ties and (key == HOST or topology.zoned) else None
            if cause and len({tie.domain for tie in ties}) == 1 and len(ties) >= len(self._inventory.pods_of(workload)):
                observation = f"the loss of {domain} {ties[0].domain} stops all replicas, and none can move: {names}"
                yield self._failure(key, "volumes-in-one-domain", observation, cause.remedy, cause.field)
            elif ties:
                reason = f"{names}; such a replica is not replaced while its {domain} is down"
                self._is_node_bound |= key == HOST
                yield Finding.skipped(f"{workload} over {domain}s", reason, about=workload)
            elif key == HOST and (alone := [volume for volume in volumes if not self._has_spare_node(volume)]):
                reason = (
                    f"no other node that accepts {alone[0].pod} can mount PersistentVolume {alone[0].name}; it is not "
                    "replaced while its node is down"
                )
                self._is_node_bound = True
                yield Finding.skipped(f"{workload} over nodes", reason, about=workload)

    def _nodes_for(self, volume: Volume) -> frozenset[str]:
        mounting = self._topology.matching(volume.affinity, taints=False)
        return mounting & frozenset[str]().union(*map(self._topology.matching, self._topology.specs(self._workload)))

    def _has_spare_node(self, volume: Volume) -> bool:
        nodes = self._nodes_for(volume)
        if any(term.selects_self and term.key == HOST and not term.is_constraint for term in self._terms):
            spare = len(nodes - {pod["spec"].get("nodeName") for pod in self._inventory.pods_of(self._workload)})
        else:
            spare = len(nodes) - 1
        return spare > 0 or self._topology.autoscalers.growth(self._spec_with(volume), HOST, nodes, 1).domains > 0

    def _spec_with(self, volume: Volume | None) -> Object:
        """The pod spec, restricted to the zone or node of a volume."""
        for key in PLACES:
            if volume and (tie := self._ties(key).get(volume.pod)):
                return {**self._spec, "nodeSelector": {**(self._spec.get("nodeSelector") or {}), key: tie.domain}}
        return self._spec

    def _unless_added(self, failure: Finding, key: str, needed: int, volume: Volume | None = None) -> Finding | None:
        """None if an autoscaler would add the ``needed`` domains, and an inconclusive result if that is unknown."""
        existing = self._inventory.room(self._workload, key)
        growth = self._topology.autoscalers.growth(self._spec_with(volume), key, existing, needed)
        if growth.domains >= needed:
            self._notes[growth.reason] = None
            return None
        if not growth.reason:
            return failure
        observation = f"{failure.seen}; {growth.reason}"
        if growth.possibly:
            return Finding.inconclusive(failure.subject, observation, name=failure.name, about=self._workload)
        return replace(failure, seen=observation, cause=failure.seen)

    def _failure(self, key: str, code: str, observation: str, remedy: str, field: str) -> Finding:
        domain = PLACES.get(key, key)
        return Finding.failed(
            f"{self._workload} over {domain}s",
            observation,
            rule=RULE,
            remedy=remedy,
            about=self._workload,
            field=field,
            name=str(self._workload),
            code=f"{code}:{domain}",
        )
