"""Evaluates a Chaos Mesh selector on listed objects, in the same way as the controller.

Source: ``pkg/selector/pod`` and ``pkg/selector/generic`` of Chaos Mesh 2.8.
"""

from __future__ import annotations

import math
import random
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, value_at
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import FILTERS

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class Selection:
    """The ``selector``, ``mode`` and ``value`` of an experiment. ``own`` is the namespace of its object, which the
    webhook fills in if the selector names none."""

    selector: Mapping[str, Any]
    mode: str
    value: str = ""
    own: str = ""
    unknown: tuple[str, ...] = ()
    """Selector fields that this class does not evaluate. It knows all fields of Chaos Mesh 2.8."""

    @classmethod
    def of(cls, holder: Mapping[str, Any], namespace: str) -> Selection:
        """Reads ``selector``, ``mode`` and ``value`` from a spec, or from the ``target`` of a NetworkChaos."""
        selector = holder.get("selector") or {}
        unknown = tuple(sorted(set(selector) - KNOWN))
        return cls(
            selector,
            str(holder.get("mode", "")),
            str(holder.get("value") or ""),
            namespace,
            unknown,
        )

    @property
    def namespaces(self) -> tuple[str, ...]:
        """The namespaces to search for pods."""
        if self.selector.get("pods"):
            return tuple(self.selector["pods"])
        return tuple(self.selector.get("namespaces") or ()) or (self.own,)

    @property
    def by_node(self) -> bool:
        """Whether the selector needs the list of nodes."""
        return bool(self.selector.get("nodeSelectors")) and not self.selector.get("pods")

    def fitting(self, pods: Iterable[Object], nodes: Iterable[Object] = ()) -> list[Object]:
        """Returns the matching pods, before the mode is applied. As in Chaos Mesh, this includes terminated pods,
        although nothing can be injected into them."""
        names = self.selector.get("pods")
        if names:  # overrides every other filter
            return [
                p
                for p in pods
                if p["metadata"]["name"] in (names.get(p["metadata"].get("namespace", "")) or ())
            ]
        node_names = self._nodes(nodes)
        return [pod for pod in pods if self._matches(pod, node_names)]

    def taken(self, fitting: Sequence[Object], seed: int) -> list[Object]:
        """Returns the pods that the mode picks. The same seed and input give the same result."""
        ordered = sorted(
            fitting, key=lambda p: (p["metadata"].get("namespace", ""), p["metadata"]["name"])
        )
        rng = random.Random(seed)  # noqa: S311 - repeatable, not secret
        chosen = rng.sample(ordered, self._count(len(ordered), rng))
        return sorted(chosen, key=ordered.index)

    def taken_as_peers(
        self, fitting: Sequence[Object], selected: Sequence[Object], seed: int
    ) -> list[Object]:
        """Like `taken`, for the ``target`` of a network fault on the pods ``selected``. A pod cannot be cut off from
        itself, so other pods come first, and a single selected pod is never its own peer."""
        others = [pod for pod in fitting if pod not in selected]
        on_both_sides = [pod for pod in fitting if pod in selected] if len(selected) > 1 else []

        count = len(self.taken(fitting, seed))
        peers = replace(self, mode="fixed", value=str(count)).taken(others, seed)
        return peers + on_both_sides[: count - len(peers)]

    def _count(self, total: int, rng: random.Random) -> int:
        """Returns how many of ``total`` matching pods the mode picks; 0 for an unknown mode."""
        number = int(self.value) if self.value.isdigit() else 0
        match self.mode:
            case "all":
                return total
            case "one":
                return min(1, total)
            case "fixed":
                return min(number, total)
            case "fixed-percent":  # as of Chaos Mesh 2.2 (``pkg/selector/generic/mode.go``)
                return math.ceil(total * min(number, 100) / 100)
            case "random-max-percent":
                return math.ceil(total * rng.randint(0, min(number, 100)) / 100)
        return 0

    def _nodes(self, nodes: Iterable[Object]) -> set[str] | None:
        """Returns the names of the selected nodes, or None for all nodes. ``nodes`` and ``nodeSelectors`` are combined,
        and select no pod if they match no node (``pkg/selector/pod/node_selector.go``, since Chaos Mesh 2.2)."""
        names = set(self.selector.get("nodes") or [])
        labels = self.selector.get("nodeSelectors")
        if not labels:
            return names or None

        for node in nodes:
            if selects({"matchLabels": labels}, labels_of(node)):
                names.add(node["metadata"]["name"])
        return names

    def _matches(self, pod: Object, node_names: set[str] | None) -> bool:
        """Whether a pod passes all filters of the selector."""
        selector = self.selector
        if pod["metadata"].get("namespace", "") not in self.namespaces:
            return False
        if node_names is not None and pod.get("spec", {}).get("nodeName") not in node_names:
            return False

        labels = selector.get("labelSelectors") or {}
        expressions = selector.get("expressionSelectors") or []
        if not selects({"matchLabels": labels, "matchExpressions": expressions}, labels_of(pod)):
            return False

        annotations = selector.get("annotationSelectors") or {}
        if not selects({"matchLabels": annotations}, annotations_of(pod)):
            return False

        fields = selector.get("fieldSelectors") or {}
        if any(_field_text(pod, path) != str(value) for path, value in fields.items()):
            return False

        phase = str(pod.get("status", {}).get("phase", ""))
        return _matches_phase(phase, selector.get("podPhaseSelectors") or [])


KNOWN = frozenset({"namespaces", "pods", "podPhaseSelectors", *FILTERS})


def _field_text(pod: Object, path: str) -> str:
    """Returns the value of a selectable field, such as ``spec.nodeName``, as a string."""
    field = value_at(pod, path)
    if isinstance(field, bool):
        return str(field).lower()
    return "" if field is None else str(field)


def _matches_phase(phase: str, selectors: Sequence[str]) -> bool:
    """Whether a phase matches: ``[A, B]`` means A or B, and ``!A`` excludes A."""
    chosen = [selector for selector in selectors if not selector.startswith("!")]
    return (not chosen or phase in chosen) and f"!{phase}" not in selectors
