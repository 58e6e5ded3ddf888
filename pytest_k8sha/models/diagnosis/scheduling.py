"""Explains why a pod has no node. The cause comes from the objects, and the scheduler's message is only quoted."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property, partial
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.kubernetes import node_affinity, selectors
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of, namespace_of
from pytest_k8sha.core.kubernetes.owners import is_daemon_set_pod
from pytest_k8sha.core.kubernetes.storage import claims_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.diagnosis import capacity
from pytest_k8sha.models.diagnosis.state import IN_PROGRESS, PROVEN, ClusterState, created
from pytest_k8sha.models.diagnosis.symptom import MESSAGE_LENGTH, Symptom, quote
from pytest_k8sha.models.nodes.node_lifecycle import is_temporary
from pytest_k8sha.models.scheduler.node_filters import NodeFilters, NodeNames
from pytest_k8sha.models.scheduler.pod_filters import (
    anti_affinity_terms,
    covers_namespace,
    keeps_its_node,
)
from pytest_k8sha.models.scheduler.spread_terms import required_affinity
from pytest_k8sha.models.workloads.starting import YOUNG
from pytest_k8sha.models.workloads.unmanaged_pods import runs_to_completion

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.label_index import SelectorIndex
    from pytest_k8sha.core.kubernetes.objects import Object


class _Cause(NamedTuple):
    text: str
    remedy: str
    is_final: bool = True


class _Conflict(NamedTuple):
    """A running pod that keeps a pending one out of its domain. ``holder`` is the one of them that has the term."""

    running: Object
    holder: Object
    term: Object


class Scheduling:
    """Judges the pods without a node."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._filters = NodeFilters(state.of_kind("", "Node"), ())

    def symptom_of(self, pod: Object) -> Symptom:
        symptom = self._as_reported(pod)
        of_claim = self._with_claim(symptom)
        if of_claim:
            return of_claim

        state = self._state
        selected = self._filters.selected(pod["spec"])
        nodes = [self._filters.nodes[name] for name in sorted(selected)]
        if nodes and not any(map(is_ready, nodes)):
            return replace(symptom, grace=state.infrastructure_grace, causes=nodes[:1])

        cause = self._cause(pod) if self._filters.nodes else None
        if cause:
            grace = PROVEN if cause.is_final else symptom.grace
            symptom = replace(
                symptom, text=cause.text, remedy=cause.remedy, grace=grace, is_explained=True
            )

        if not is_daemon_set_pod(pod) and state.may_get_node(pod["spec"]):
            return replace(symptom, grace=IN_PROGRESS)
        return symptom

    def _as_reported(self, pod: Object) -> Symptom:
        scheduled = condition(pod, "PodScheduled")
        remedy = (
            "add a node that fits, or correct the request or constraint that the scheduler names"
        )
        if not scheduled:
            text = f"the scheduler {pod['spec'].get('schedulerName')} has not placed it"
            remedy = "check that this scheduler runs, or correct schedulerName"
        elif scheduled.get("reason") == "Unschedulable":
            # This message names only resources and taints.
            message = scheduled.get("message", "Unschedulable").partition(". ")[0]
            text = message[:MESSAGE_LENGTH]
        else:
            text = quote(scheduled)

        # Batch pods queue for room.
        state = self._state
        grace = state.infrastructure_grace if runs_to_completion(pod) else state.grace
        if not scheduled and pod["spec"].get("schedulerName") == "default-scheduler":
            grace = max(grace, YOUNG)  # it exists, and may have a long queue

        since = seconds_or_zero(scheduled.get("lastTransitionTime")) or created(pod)
        return Symptom(pod, "unschedulable", text, since=since, grace=grace, remedy=remedy)

    def _with_claim(self, symptom: Symptom) -> Symptom | None:
        """Returns the symptom with its cause, if that is a missing or Pending claim."""
        state = self._state
        for name in claims_of(symptom.obj):
            key = ("", "PersistentVolumeClaim", name, namespace_of(symptom.obj))
            if state.is_missing(*key):
                text = f"PersistentVolumeClaim {name} does not exist"
                remedy = "restore the claim, or correct its name in the pod's volumes"
                return replace(symptom, text=text, remedy=remedy, grace=PROVEN, is_explained=True)

            claim = state.find(*key)
            pending = capacity.of_claim(state, claim) if claim else None
            if pending:
                text = f"PersistentVolumeClaim {name} is Pending: {pending.text}"
                return replace(
                    pending, obj=symptom.obj, code=symptom.code, text=text, causes=[pending.obj]
                )
        return None

    def _cause(self, pod: Object) -> _Cause | None:
        spec = pod["spec"]
        if not self._filters.selected(spec):
            selector = " and ".join(node_affinity.describe(spec).values())
            return _Cause(f"no node matches {selector}", "add such a node, or correct the selector")

        eligible = self._filters.feasible(spec, only_schedulable=False, ignored_taints=is_temporary)
        if not eligible:
            return _Cause(
                "every matching node has a taint that the pod does not tolerate",
                "add a matching node without the taint, or a toleration if the pod may run there",
            )
        return self._anti_affinity(pod, eligible)

    def _anti_affinity(self, pod: Object, eligible: NodeNames) -> _Cause | None:
        """Returns the cause if required anti-affinity excludes every eligible node."""
        by_domain: dict[tuple[str, str | None], _Conflict] = {}
        for conflict in self._conflicts(pod):
            key = conflict.term["topologyKey"]
            node = self._filters.nodes.get(conflict.running["spec"]["nodeName"], {})
            by_domain.setdefault((key, labels_of(node).get(key)), conflict)

        conflicts = []
        for name in sorted(eligible):
            labels = labels_of(self._filters.nodes[name]).items()
            on_node = [by_domain[label] for label in labels if label in by_domain]
            if not on_node:
                return None
            conflicts += on_node

        subject_of = self._state.subject_of
        foreign = [c for c in conflicts if subject_of(c.holder) != subject_of(pod)]
        if not foreign:
            # During a rollout, an old pod may still make room.
            return _Cause(
                "its own required anti-affinity excludes every eligible node",
                "add an eligible node in a free topology domain, or make the anti-affinity preferred",
                is_final=False,
            )

        holders = listed(sorted({subject_of(conflict.holder) for conflict in foreign}))
        selector = selectors.text(foreign[0].term.get("labelSelector"))
        return _Cause(
            f"the required anti-affinity of {holders} repels it from every eligible node",
            f"give the pod other labels, so that {selector} does not select it, or let it use other nodes",
        )

    def _conflicts(self, pod: Object) -> Iterator[_Conflict]:
        covers = partial(
            covers_namespace, find_namespace=partial(self._state.find, "", "Namespace")
        )
        for running, term in self._terms.matching(labels_of(pod)):
            if covers(term, running, namespace_of(pod)):
                yield _Conflict(running, running, term)

        for term in required_affinity(pod["spec"], "podAntiAffinity"):
            for namespace, pods in self._state.pods_by_namespace.items():
                if not covers(term, pod, namespace):
                    continue
                for running in filter(keeps_its_node, pods):
                    if selectors.selects(term.get("labelSelector"), labels_of(running)):
                        yield _Conflict(running, pod, term)

    @cached_property
    def _terms(self) -> SelectorIndex[tuple[Object, Object]]:
        return anti_affinity_terms(filter(keeps_its_node, self._state.of_kind("", "Pod")))
