"""Finds the root cause of each problem: the object, or the fact about the cluster, whose remedy removes it.

Findings name their root cause (`RootCause`). Only the size of the cluster and of its control plane is derived here,
because it explains the findings of checks that know nothing about it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.finding import RootCause
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.results import copies
from pytest_k8sha.results.problems import joining
from pytest_k8sha.results.problems.cause_table import cause_named, cause_table
from pytest_k8sha.results.problems.model import SINGLE_NODE, Consequence

if TYPE_CHECKING:
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.problems.model import Problem

_SINGLE_NODE = RootCause(
    SINGLE_NODE,
    title="The cluster has one node, so everything stops when that node is drained or lost",
    remedy="Add nodes if the cluster must survive that; otherwise accept the outage. "
    "More replicas and spread constraints do not help on one node.",
)
_SINGLE_CONTROL_PLANE = RootCause(
    "single-control-plane-node",
    title="The control plane runs on one node: when it is lost, the API is down and no pod is replaced",
    remedy="Run three control plane nodes and three etcd members, in different zones if there are any.",
)
_CONTROL_PLANE_SIZE = {"control-plane-lost", "too-few-api-servers", "etcd-member-count"}
_WITHOUT_REASON = {*joining.MISSING_REPLICAS, *joining.UNSPECIFIC, "nodes-not-ready"}
"""These causes say that something is down, but not why."""


def object_of(root: RootCause, cluster: str) -> ObjectRef:
    return root.object or ObjectRef.for_name(cluster, "Cluster")


class RootCauses:
    """The root causes of one cluster. ``problems`` are those of its single objects, the gravest first."""

    def __init__(self, problems: Sequence[Problem], facts: dict[str, Any]) -> None:
        self._named: dict[tuple[str, str], RootCause] = {}
        self._shortage: RootCause | None = None
        self._listed: set[tuple[str, str]] = set()
        codes = set()
        for problem in problems:
            roots = _named_by_findings(problem)
            if len(roots) == 1:
                self._listed.update(roots)

            for finding in problem.findings:
                codes.add(finding.code)
                if finding.caused_by:
                    self._named.setdefault(_key(finding.caused_by, problem), finding.caused_by)

            # The findings of earlier releases do not name this root cause.
            if problem.cause == "too-few-nodes" and not problem.findings[0].caused_by:
                self._shortage = RootCause(problem.cause, problem.title, problem.remedy)

        # A cluster that the run created only stands in for the one on which the workloads will run.
        has_real_size = facts.get("made") is False or copies.is_twin(facts)
        self._has_one_node = has_real_size and facts.get("nodes") == 1
        self._has_one_control_plane_node = {"too-few-api-servers:1", "control-plane"} <= codes

    def of(self, problem: Problem) -> RootCause | None:
        """Returns the root cause whose remedy removes a problem. None if it needs a remedy of its own."""
        if self._has_one_node and _needs_several_nodes(problem):
            return _SINGLE_NODE

        # A problem with several root causes joins the first, unless that would hide one of the others.
        roots = _named_by_findings(problem)
        if roots and roots.keys() <= self._listed:
            return next(iter(roots.values()))

        root = self._named.get((problem.cause, problem.object))
        if root:
            return root

        # The check of the fleet only counts the nodes that other findings name.
        if problem.cause == "nodes-not-ready":
            return next((r for r in self._named.values() if r.name == "node-not-ready"), None)

        if self._has_one_control_plane_node and problem.cause in _CONTROL_PLANE_SIZE:
            return _SINGLE_CONTROL_PLANE

        codes = {finding.code for finding in problem.findings}
        is_shortage = problem.cause == "too-few-nodes" or codes == {"insufficient-capacity"}
        return self._shortage if is_shortage else None


def _key(root: RootCause, problem: Problem) -> tuple[str, str]:
    return root.name, str(object_of(root, problem.cluster))


def _needs_several_nodes(problem: Problem) -> bool:
    # What is down already, or keeps its data without a volume, has a remedy on one node too.
    if problem.consequence is Consequence.BROKEN or problem.loses_data:
        return False

    cause = cause_named(problem.cause)
    return bool(cause and cause.needs_several_nodes)


def _named_by_findings(problem: Problem) -> dict[tuple[str, str], RootCause]:
    """Returns the root causes that the findings of a problem name. Empty if their remedies would leave a finding."""
    roots: dict[tuple[str, str], RootCause] = {}
    for finding in problem.findings:
        if finding.caused_by:
            roots.setdefault(_key(finding.caused_by, problem), finding.caused_by)
        elif _needs_own_remedy(finding, problem):
            return {}
    return roots


def _needs_own_remedy(finding: Offender, problem: Problem) -> bool:
    """Whether a finding without a root cause is more than a symptom of the other findings of its problem."""
    row = cause_table().find(finding)
    if row is None:
        return True

    cause, _ = row
    if finding.suggestion or cause.suggestion == "always" or cause.name in _WITHOUT_REASON:
        return False

    # A workload can lack room after the loss of a node, and also have a volume that ties it to one zone.
    return cause.name in {problem.cause, "lost-with-node", "lost-with-zone"}
