"""Pods that a distribution or an operator keeps on each node without a DaemonSet. They never move to another node."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class NodeBoundPods:
    """One kind of pod that stays on its node.

    ``description`` tells the user why their loss is not reported.
    """

    matches: Callable[[Object], bool]
    description: str
    is_evicted: bool = False
    """Whether a drain evicts them, subject to their budget. They are then created again after the uncordon."""
    shrinking: str = ""
    """For pods that only reserve room: who may release it for a Pending pod, as a sentence for the report."""


NODE_BOUND_PODS: ExtensionPoint[NodeBoundPods] = ExtensionPoint(
    "AddOn.node_bound_pods", NodeBoundPods
)


def kind_of(pod: Object) -> NodeBoundPods | None:
    """Returns the kind of node-bound pod that this is, or None. A kind that only reserves room wins."""
    matching = (kind for kind in NODE_BOUND_PODS if kind.matches(pod))
    return max(matching, key=lambda kind: kind.shrinking, default=None)
