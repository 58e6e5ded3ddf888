"""The filters that compare a pod with a node alone, applied to all nodes of a cluster."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

from pytest_k8sha.core.kubernetes import node_affinity, taints
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at

NodeNames = frozenset[str]
TaintPredicate = Callable[[Mapping[str, Any]], bool]


class NodeFilters:
    """Finds the nodes that pass a filter. Get it from `Inventory.node_filters`.

    A large cluster has thousands of workloads, but few distinct selectors and tolerations, so each result is cached.
    """

    def __init__(self, schedulable: Sequence[Object], others: Sequence[Object]) -> None:
        self.nodes = {node["metadata"]["name"]: node for node in (*schedulable, *others)}
        """All nodes, by name."""
        self.schedulable: NodeNames = frozenset(node["metadata"]["name"] for node in schedulable)
        """The nodes that are ready and not cordoned."""
        self._selected: dict[str, NodeNames] = {}
        self._tolerated: dict[tuple[str, TaintPredicate | None], NodeNames] = {}
        self._intersections: dict[tuple[NodeNames, ...], NodeNames] = {}

    def feasible(
        self,
        spec: Object,
        volumes: Iterable[Object] = (),
        *,
        only_schedulable: bool,
        ignored_taints: TaintPredicate | None = None,
    ) -> NodeNames:
        """Returns the nodes that a pod spec selects and tolerates, and that can mount the volumes.

        Each volume is given by its `volumes.affinity_of`. Without ``only_schedulable``, nodes that are cordoned or not
        ready count too: the pod of a DaemonSet may run there, and a spread constraint counts their pods.
        ``ignored_taints`` says which taints to overlook, for a question that does not depend on the state of the nodes.
        ``nodeName`` bypasses the scheduler, and is left to `pinned`.
        """
        passing = [self.selected(spec), self.tolerated(spec, ignored_taints)]
        passing += [self.selected(volume) for volume in volumes]
        if only_schedulable:
            passing.append(self.schedulable)

        return self.intersection(*passing)

    def pinned(self, spec: Object) -> NodeNames:
        """Returns the node that ``nodeName`` names, unless it is missing or the pod's selectors exclude it."""
        return self.selected(spec) & {spec["nodeName"]}

    def selected(self, spec: Object) -> NodeNames:
        """Returns the nodes that match the ``nodeSelector`` and the required node affinity of a pod spec."""
        if not self.nodes:
            return frozenset()

        key = repr((spec.get("nodeSelector"), value_at(spec, "affinity.nodeAffinity")))
        if key not in self._selected:
            candidates: set[str] = set()
            for term in node_affinity.terms(spec):
                candidates |= self._candidates(term)

            self._selected[key] = frozenset(
                name for name in candidates if node_affinity.matches(spec, self.nodes[name])
            )
        return self._selected[key]

    def tolerated(self, spec: Object, ignored_taints: TaintPredicate | None = None) -> NodeNames:
        """Returns the nodes whose taints a pod spec tolerates."""
        tolerations = spec.get("tolerations") or []
        key = (repr(tolerations), ignored_taints)
        if key not in self._tolerated:
            names = []
            for name, node in self.nodes.items():
                blocking = taints.untolerated(node, tolerations)
                if ignored_taints:
                    blocking = [taint for taint in blocking if not ignored_taints(taint)]
                if not blocking:
                    names.append(name)

            self._tolerated[key] = frozenset(names)
        return self._tolerated[key]

    def intersection(self, *sets: NodeNames) -> NodeNames:
        """Returns the nodes that are in all of the sets."""
        if sets not in self._intersections:
            self._intersections[sets] = frozenset.intersection(*sorted(sets, key=len))
        return self._intersections[sets]

    def _candidates(self, term: list[Mapping[str, Any]]) -> set[str]:
        """Returns the nodes that meet the ``In`` requirements of a term.

        Each local volume names another node, and would otherwise be compared with all nodes.
        """
        allowed = []
        for requirement in term:
            if requirement.get("operator") != "In":
                continue

            names: set[str] = set()
            for value in requirement.get("values") or ():
                names.update(self._by_label.get((requirement["key"], value), ()))
            allowed.append(names)

        if not allowed:
            return set(self.nodes)
        return set.intersection(*allowed)

    @cached_property
    def _by_label(self) -> dict[tuple[str, str], list[str]]:
        by_label = defaultdict(list)
        for name, node in self.nodes.items():
            by_label[node_affinity.NODE_NAME, name].append(name)
            for label in labels_of(node).items():
                by_label[label].append(name)
        return by_label
