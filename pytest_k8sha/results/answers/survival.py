"""Does the cluster survive the loss of a node or of a zone?"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.results.answers.model import Basis, RunAnswer, ShortAnswer, not_known
from pytest_k8sha.results.answers.observations import RunObservations, undecided
from pytest_k8sha.results.problems import Consequence
from pytest_k8sha.results.rehearsals import rows

_ZONES = Tag.ZONE_REHEARSAL
_NODES = Tag.NODE_REHEARSAL
_LOAD = Tag.LOAD_REHEARSAL
_PLACEMENT = ("AVL-PLC-", Tag.CLUSTER_DNS)
_NOT_ON_A_COPY = (
    Tag.ASSUMED_BY_REHEARSALS,
    "AVL-API-",
    "AVL-CNI-",
    "AVL-ETC-",
    "AVL-HAP-",
    "AVL-KPL-",
    "AVL-STA-",
    "AVL-STO-",
    "AVL-VIP-",
    "AVL-WBH-",
)
"""A rehearsal assumes that what these check works, such as storage and registries."""
_CLUSTER_WIDE_CODES = ("control-plane", "too-few-nodes")
"""The graver one is first."""
_UNJUDGED_CODES = {"not-ready", "entry-point-not-spread", "background-work-confined"}
"""A rehearsal skips these workloads, although they may not survive."""
_CONTROL_PLANE = str(ObjectRef.for_name("control plane"))
DEPENDS_ON = (
    _ZONES,
    _NODES,
    _LOAD,
    Tag.REAL_LOSS,
    *_PLACEMENT,
    *_NOT_ON_A_COPY,
    Tag.WORKLOAD_HEALTH,
)


def candidates(observed: RunObservations) -> Iterator[RunAnswer]:
    """Yields answers, of which the first counts."""
    yield from _cluster_failures(observed)
    yield from _workload_failures(observed)
    yield from _doubts(observed)
    yield _yes(observed)


def _cluster_failures(observed: RunObservations) -> Iterator[RunAnswer]:
    answer = RunAnswer(ShortAnswer.NO, "", Basis.CONFIGURATION, is_cluster_wide=True)
    if _count(observed, "nodes") == "1":
        yield replace(answer, statement="the cluster has only one schedulable node")

    # A node is lost more often than a zone.
    failures = [*observed.failures_of(_NODES), *observed.failures_of(_ZONES)]
    for code in _CLUSTER_WIDE_CODES:
        for finding in failures:
            # The workloads that stay down for this reason have the same code.
            if finding.code == code and finding.namespaced_object is None:
                rehearsed = observed.from_finding(ShortAnswer.NO, finding)
                # The rehearsal words this itself, so it is no quotation.
                yield replace(rehearsed, statement=rehearsed.quote, quote="", is_cluster_wide=True)

    if _has_one_zone(observed):
        yield replace(answer, statement="the cluster has nodes in only one zone")


def _workload_failures(observed: RunObservations) -> Iterator[RunAnswer]:
    failures = observed.failures_of(Tag.REAL_LOSS, _NODES, _ZONES, _LOAD)

    # Replicas that share a node come back, so what stays down is graver.
    failures.sort(key=lambda finding: finding.code == "replicas-colocated")
    for finding in failures:
        if not finding.suggestion:
            yield observed.from_finding(ShortAnswer.NO, finding)

    for problem in observed.problems_of(*_PLACEMENT):
        # A single replica is replaced in minutes. That is too long for the DNS, an entry point or a database.
        is_critical = problem.cause == "single-replica" and bool(problem.purpose)
        if is_critical or problem.cause == "dns-down" or problem.consequence is Consequence.LOSS:
            yield observed.from_problem(ShortAnswer.NO, problem)


def _doubts(observed: RunObservations) -> Iterator[RunAnswer]:
    yield from observed.unless_evaluated("the loss of a node was not rehearsed", _NODES)
    yield from undecided(observed.results_of(_NODES, _ZONES, _LOAD, Tag.REAL_LOSS))

    for result in observed.results_of(_NODES, _ZONES):
        for skipped in result.with_verdict(Verdict.NOT_EVALUATED):
            is_node = skipped.object is not None and skipped.object.kind == "Node"
            if is_node or skipped.code in _UNJUDGED_CODES:
                yield not_known(skipped.subject, Basis.REHEARSED, quote=skipped.seen)

    for suggestion in observed.failures_of(_NODES, _ZONES):
        yield observed.from_finding(ShortAnswer.NOT_KNOWN, suggestion)

    for problem in observed.problems_of(*_NOT_ON_A_COPY):
        if not problem.minor:
            yield observed.doubt_from(problem, "whether a lost node or zone then causes an outage")

    for problem in observed.broken_databases():
        yield observed.doubt_from(problem, "whether the database survives a further loss")

    # On a copy, every volume attaches, whatever the state of its storage.
    yield from undecided(observed.results_of("AVL-STO-"))

    if _count(observed, "zones") == "0" and not observed.was_evaluated(_ZONES):
        fact = "it survives the loss of any node, but no node has a zone label"
        yield not_known(fact, Basis.REHEARSED)
    yield from observed.unless_evaluated("the loss of a zone was not rehearsed", _ZONES)


def _yes(observed: RunObservations) -> RunAnswer:
    interrupted: set[str] = set()
    skipped: set[str] = set()
    for result in observed.results_of(_NODES, _ZONES):
        interrupted.update(row.workload for row in rows.effects(result) if not row.lowest)
        skipped.update(finding.subject for finding in result.with_verdict(Verdict.NOT_EVALUATED))

    fact = "the workloads recover from the loss of any node or zone"
    if interrupted:
        fact += f"; {len(interrupted):,} can be down until a new pod starts"
    if _CONTROL_PLANE in skipped:
        fact += "; the control plane is assumed to stay up"
    return RunAnswer(ShortAnswer.YES, fact, Basis.REHEARSED)


def _has_one_zone(observed: RunObservations) -> bool:
    if observed.measured(_ZONES, "zones") == 1:
        return True

    # For records without a rehearsal.
    return _count(observed, "zones") == "1" and not observed.was_evaluated(_ZONES)


def _count(observed: RunObservations, name: str) -> str:
    """Returns the recorded number of schedulable nodes, or of their zones. Empty if it is unknown."""
    capabilities = observed.facts.get("capabilities")
    return str(capabilities.get(name, "")) if isinstance(capabilities, dict) else ""
