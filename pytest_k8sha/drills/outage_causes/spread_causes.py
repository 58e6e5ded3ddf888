"""Finds the spread constraints and anti-affinity terms that keep a pending pod off all remaining nodes."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from pytest_k8sha.core.kubernetes import node_affinity, taints
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, labels_of, name_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.models.scheduler.pod_filters import TermFilter
from pytest_k8sha.models.scheduler.spread_terms import Term, terms_of
from pytest_k8sha.models.workloads.model import Workload


class Explanation(NamedTuple):
    """Why a pod is pending, and the change that lets it start."""

    text: str
    remedy: str


def explain(
    pod: Object, pods: list[Object], nodes: list[Object], unavailable: set[str]
) -> Explanation | None:
    """Returns the terms that keep a pod pending, or None if they leave it a node.

    ``pods`` are those of its namespace, and ``unavailable`` names the nodes that are down or cordoned.
    """
    terms = [term for term in terms_of(Workload(pod, pod)) if term.hard and term.selects_self]
    if not terms:
        return None

    placement = _Placement(pod, pods, nodes, unavailable)
    if not placement.remaining or placement.fits(terms, 1):
        return None

    # If no term excludes all nodes by itself, they do so together.
    blocking = [term for term in terms if not placement.fits([term], 1)] or terms
    verb = "allows" if len(blocking) == 1 else "allow"
    text = f"{_names(blocking)} {verb} none of the remaining nodes"

    # This change keeps the pods spread, so it is preferred if it makes room for all that are pending.
    if placement.fits([_honoring(term) for term in terms], placement.pending):
        ignoring = [term for term in terms if term.is_constraint and not term.honors]
        remedy = (
            f"set nodeTaintsPolicy: Honor in {_names(ignoring)}, so that lost nodes do not count"
        )
        return Explanation(text, remedy)

    others = [term for term in terms if term not in blocking]
    to_relax = blocking if placement.fits(others, placement.pending) else terms
    changes = ", and ".join(map(_relaxation, to_relax))
    return Explanation(text, f"{changes}; the spread is then no longer guaranteed")


class _Placement:
    """Tests whether terms leave room for a pending pod and its replicas. It ignores requests and volumes."""

    def __init__(
        self, pod: Object, pods: list[Object], nodes: list[Object], unavailable: set[str]
    ) -> None:
        spec = pod["spec"]
        tolerations = spec.get("tolerations") or []
        self._pods = [other for other in pods if not is_terminated(other)]
        self._labels = {name_of(node): labels_of(node) for node in nodes}
        self._selected = {name_of(node) for node in nodes if node_affinity.matches(spec, node)}
        self._tainted = {name_of(node) for node in nodes if not taints.admits(node, tolerations)}
        self.remaining = self._selected - self._tainted - unavailable

        owners = pod["metadata"].get("ownerReferences")
        replicas = [other for other in pods if other["metadata"].get("ownerReferences") == owners]
        self.pending = sum(not replica["spec"].get("nodeName") for replica in replicas)

    def fits(self, terms: list[Term], count: int) -> bool:
        """Returns whether the terms allow ``count`` more pods on the remaining nodes."""
        filters = [(self._filter(term), self._occupied(term)) for term in terms]

        added: list[str] = []
        for _ in range(count):
            allowed = set(self.remaining)
            for term_filter, occupied in filters:
                allowed -= term_filter.refused([*occupied, *added], self._tainted)
            if not allowed:
                return False
            added.append(min(allowed))
        return True

    def _filter(self, term: Term) -> TermFilter:
        domains = {}
        for name, labels in self._labels.items():
            if term.key in labels:
                domains[name] = labels[term.key]

        eligible = frozenset(domains)
        if term.is_constraint and term.obj.get("nodeAffinityPolicy") != "Ignore":
            eligible &= self._selected
        return TermFilter(term, self.remaining, domains, eligible)

    def _occupied(self, term: Term) -> list[str]:
        """Returns the node of each pod that a term counts."""
        nodes = []
        for pod in self._pods:
            # A terminating pod still counts for anti-affinity, but not for the skew.
            if term.is_constraint and is_being_deleted(pod):
                continue
            if pod["spec"].get("nodeName") and selects(term.selector, labels_of(pod)):
                nodes.append(pod["spec"]["nodeName"])
        return nodes


def _honoring(term: Term) -> Term:
    if not term.is_constraint:
        return term
    return replace(term, obj={**term.obj, "nodeTaintsPolicy": "Honor"})


def _names(terms: list[Term]) -> str:
    """Names terms as in a manifest, such as ``topologySpreadConstraints[0] (kubernetes.io/hostname)``."""
    names = []
    for term in terms:
        field = term.field.rpartition(".")[2]
        minimum = f", minDomains: {term.min_domains}" if term.min_domains > 1 else ""
        names.append(f"{field} ({term.key}{minimum})")
    return " and ".join(names)


def _relaxation(term: Term) -> str:
    """Returns how to turn a required term into a preference."""
    name = _names([term])
    if not term.is_constraint:
        return f"change {name} from required to preferred"
    if "minDomains" in term.obj:  # the API server accepts it only with DoNotSchedule
        return f"remove minDomains and set whenUnsatisfiable: ScheduleAnyway in {name}"
    return f"set whenUnsatisfiable: ScheduleAnyway in {name}"
