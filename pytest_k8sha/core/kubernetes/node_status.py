"""Whether a node accepts new pods. `taints` says which ones.

Source: https://kubernetes.io/docs/reference/node/node-status/#condition
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import value_at


def is_cordoned(node: Mapping[str, Any]) -> bool:
    """Whether the node is marked as unschedulable, as `kubectl cordon` does."""
    return bool(value_at(node, "spec.unschedulable"))


def is_schedulable(node: Mapping[str, Any]) -> bool:
    """Whether the node is ready and not cordoned."""
    return is_ready(node) and not is_cordoned(node)
