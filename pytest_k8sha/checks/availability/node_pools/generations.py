"""Finds the node pools of a cluster, and which pool replaces which."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

from pytest_k8sha.core.kubernetes import taints
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.node_status import is_cordoned
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.well_known_labels import INSTANCE_TYPE
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.nodes.node_lifecycle import is_temporary, removal_taints

UNIFORM_POOL_LABELS = (
    "eks.amazonaws.com/nodegroup",
    "cloud.google.com/gke-nodepool",
    "kubernetes.azure.com/agentpool",
    "kops.k8s.io/instancegroup",
)
"""The nodes of such a pool are created from one template."""
POOL_LABELS = ("karpenter.sh/nodepool", *UNIFORM_POOL_LABELS)

# The label of another installer, such as alpha.eksctl.io/nodegroup-name or worker.gardener.cloud/pool.
_OTHER_POOL_LABEL = re.compile(r"(.*/)?(node-?group|node-?pool|pool)(-name|-id)?")
# What tells the generations of a pool apart, as in workers-v2, workers-20230918 and workers-green.
_GENERATION = re.compile(r"([-_](v?\d[\da-f]*|blue|green|old|new))+$|\d+$")


@dataclass(eq=False)
class Pool:
    """The ready nodes of a pool, the oldest first. Unless it ``is_uniform``, they may differ on purpose."""

    name: str
    is_uniform: bool
    nodes: list[Object]

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(f"node pool {self.name}")

    @cached_property
    def stem(self) -> str:
        return _GENERATION.sub("", self.name)

    @cached_property
    def instance_types(self) -> set[str]:
        return set(map(instance_type, self.nodes)) - {""}

    @cached_property
    def is_retired(self) -> bool:
        """Whether all nodes are cordoned, and not because an autoscaler is scaling the pool to 0."""
        for node in self.nodes:
            keys = {taint["key"] for taint in value_at(node, "spec.taints") or ()}
            if not is_cordoned(node) or keys & removal_taints().keys():
                return False
        return True


def pools(nodes: Iterable[Object]) -> list[Pool]:
    by_name: dict[str, Pool] = {}
    for node in sorted(filter(is_ready, nodes), key=lambda node: (order(node), name_of(node))):
        labels = labels_of(node)
        keys = [key for key in POOL_LABELS if key in labels]
        keys = keys or sorted(filter(_OTHER_POOL_LABEL.fullmatch, labels))
        if keys:
            name = labels[keys[0]]
            pool = by_name.setdefault(name, Pool(name, keys[0] in UNIFORM_POOL_LABELS, []))
            pool.nodes.append(node)
    return list(by_name.values())


def pool_name(node: Object, keys: Iterable[str]) -> str:
    """Returns the value of the first of these labels that a node has; empty if it has none."""
    return next(filter(None, map(labels_of(node).get, keys)), "")


def successors(old: Pool, candidates: Sequence[Pool]) -> list[Pool]:
    """Returns the pools that take over from a cordoned one. No object says so, so names and nodes must show it."""
    if not old.is_retired:
        return []

    others = [pool for pool in candidates if not pool.is_retired]
    newer = [pool for pool in others if order(pool.nodes[0]) > order(old.nodes[0])]
    alike = [pool for pool in newer if _is_alike(old, pool)]
    # A single node is more likely cordoned for a repair.
    if len(old.nodes) == 1:
        return [pool for pool in alike if pool.stem == old.stem]

    namesakes = [pool for pool in newer if pool.stem == old.stem]
    if len(others) == 1:
        return newer
    return namesakes or alike


def _is_alike(old: Pool, new: Pool) -> bool:
    has_same_taints = lasting_taints(old.nodes[-1]) == lasting_taints(new.nodes[-1])
    return has_same_taints and bool(old.instance_types & new.instance_types)


def order(node: Object) -> tuple[str, bool]:
    """The sort key for the oldest node first. Within a second, a cordoned node counts as older."""
    return node["metadata"].get("creationTimestamp", ""), not is_cordoned(node)


def instance_type(node: Object) -> str:
    return labels_of(node).get(INSTANCE_TYPE, "")


def lasting_taints(node: Object) -> set[str]:
    """Returns the keys of the taints that reserve a node for certain pods."""
    return {taint["key"] for taint in taints.untolerated(node, ()) if not is_temporary(taint)}
