"""Finds the node labels that go away in an upgrade, and the selectors that depend on them."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.node_pools.generations import UNIFORM_POOL_LABELS, pool_name
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.versions import kubelet_minor
from pytest_k8sha.core.kubernetes.well_known_labels import (
    ARCHITECTURE,
    BETA_REGION,
    BETA_ZONE,
    CONTROL_PLANE,
    INSTANCE_TYPE,
    MASTER,
    OPERATING_SYSTEM,
    REGION,
    ZONE,
)
from pytest_k8sha.models.nodes import node_roles
from pytest_k8sha.models.workloads.objects import display_name
from pytest_k8sha.whatif.upgrade import manual_labels, node_selectors
from pytest_k8sha.whatif.upgrade.plan import STORAGE, WORKLOADS, Upgrade

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.upgrade.node_selectors import NodeSelector

_WITH_NODE_SELECTORS = (*WORKLOADS, *STORAGE, "runtimeclasses.node.k8s.io")

_SUCCESSORS = {
    MASTER: CONTROL_PLANE,
    "beta.kubernetes.io/arch": ARCHITECTURE,
    "beta.kubernetes.io/os": OPERATING_SYSTEM,
    "beta.kubernetes.io/instance-type": INSTANCE_TYPE,
    BETA_REGION: REGION,
    BETA_ZONE: ZONE,
}
"""The deprecated labels. The kubelet and the cloud controller manager still set the beta ones."""
_RESERVED = re.compile(r"(?!(.*\.)?(node|kubelet)\.kubernetes\.io/)(.*\.)?(kubernetes|k8s)\.io/.*")
"""A kubelet does not start if ``--node-labels`` has an unknown label with such a prefix."""


@dataclass(frozen=True)
class _Loss:
    """Why a node label goes away in the upgrade, and whether that is certain."""

    reason: str
    certain: bool
    nodes: frozenset[str] = frozenset()
    """The nodes on which the label was set by hand; empty if the new version lacks it on all nodes."""

    def affects(self, node: str) -> bool:
        return not self.nodes or node in self.nodes


def dependants(upgrade: Upgrade) -> Iterator[Finding]:
    """Yields the objects whose node selectors depend on a label that goes away in the upgrade."""
    nodes = upgrade.snapshot["nodes"]
    if not nodes:
        return

    by_version = _only_on_old_nodes(nodes) | _loss_of_master_label(upgrade)
    losses = _set_by_hand(upgrade.original_nodes or nodes) | by_version
    labels = {name_of(node): labels_of(node) for node in nodes}
    count = 0
    for obj in upgrade.specifications():
        results = [
            r
            for selector in node_selectors.find(obj)
            for r in _evaluate(obj, selector, losses, labels)
        ]
        count += not results
        yield from results

    if by_version:
        yield from upgrade.unread(filter(_may_select_nodes, upgrade.snapshot.unread))
    elif losses:
        # Labels from kubectl are common, and so are custom resources that the role may not read.
        yield from upgrade.unread(_WITH_NODE_SELECTORS)

    yield Finding.passed(f"{count} objects", "they depend on no node label that goes away")


def _may_select_nodes(resource: str) -> bool:
    """All custom resources, and those built-in ones that have a node selector."""
    if resource in _WITH_NODE_SELECTORS:
        return True
    return resource.count(".") > 1 and not resource.endswith(".k8s.io")


def _loss_of_master_label(upgrade: Upgrade) -> dict[str, _Loss]:
    """Returns the loss of `MASTER` from 1.24 on, which is certain with kubeadm. OpenShift keeps the label."""
    nodes = [node for node in upgrade.snapshot["nodes"] if MASTER in labels_of(node)]
    if upgrade.target < 24 or all("node.openshift.io/os_id" in labels_of(node) for node in nodes):
        return {}

    has_config = "ConfigMap kube-system/kubeadm-config" in map(
        display_name, upgrade.snapshot["configmaps"]
    )
    if has_config or any(
        "kubeadm.alpha.kubernetes.io/cri-socket" in annotations_of(node) for node in nodes
    ):
        return {
            MASTER: _Loss(
                "kubeadm removes it in the upgrade to 1.24, and sets it on no later node",
                certain=True,
            )
        }

    return {
        MASTER: _Loss(
            "it is obsolete since 1.24; check that your installer still sets it", certain=False
        )
    }


def _set_by_hand(nodes: Iterable[Object]) -> dict[str, _Loss]:
    """Returns the labels that were set with kubectl, and so are lost when a pool replaces its nodes."""
    by_key = grouped((label.key, label) for label in manual_labels.find(nodes))
    losses = {}
    for key, labels in by_key.items():
        _, node, pool, doubt = max(labels, key=lambda label: label.doubt)
        reason = (
            f"it was set with kubectl on {node}, and is lost when pool {pool} replaces that node"
        )
        names = frozenset(label.node for label in labels)
        losses[key] = _Loss(
            f"{reason}, unless {doubt}" if doubt else reason, certain=not doubt, nodes=names
        )
    return losses


def _only_on_old_nodes(nodes: list[Object]) -> dict[str, _Loss]:
    """The labels that no node with the newest kubelet of its pool has."""
    pools: dict[tuple[bool, str], list[Object]] = defaultdict(list)
    for node in filter(kubelet_minor, nodes):
        pool = pool_name(node, UNIFORM_POOL_LABELS)
        pools[node_roles.is_control_plane(node), pool].append(node)

    losses = {}
    kept = set[str]()
    for (_, pool), members in pools.items():
        newest = max(kubelet_minor(node) or 0 for node in members)
        for node in members:
            if kubelet_minor(node) == newest:
                kept.update(labels_of(node))
                continue

            peers = f"no node of pool {pool}" if pool else "no node"
            reason = (
                f"older nodes such as {name_of(node)} have it, but {peers} with kubelet 1.{newest}"
            )
            losses.update(dict.fromkeys(labels_of(node), _Loss(reason, certain=bool(pool))))

    return {key: loss for key, loss in losses.items() if key not in kept}


def _evaluate(
    obj: Object, selector: NodeSelector, losses: dict[str, _Loss], nodes: dict[str, dict[str, str]]
) -> Iterator[Finding]:
    """Yields the findings about one node selector of an object. ``nodes`` has the labels of each node."""
    keys = selector.keys
    lost = {key: losses[key] for key in keys & losses.keys()}
    if losses and any(key.startswith("redacted-") for key in keys):
        yield Finding.inconclusive(
            obj, f"{selector.path} is redacted; check it for {', '.join(losses)}"
        )

    for key in sorted((keys - lost.keys()) & _SUCCESSORS.keys()):
        if _SUCCESSORS[key] not in keys:
            yield Finding.skipped(obj, f"{key} is deprecated, but this upgrade does not remove it")

    if not lost:
        return

    effect, breaks = _effect(selector, lost, nodes)
    if effect:
        for key in sorted(lost):
            text = f"{selector.path} {effect} the node label {key}: {losses[key].reason}"
            if breaks and losses[key].certain:
                code = f"lost-node-label:{key}:{selector.path}"
                yield Finding.failed(
                    obj, text, remedy=_remedy(obj, key), field=selector.path, code=code
                )
            else:
                yield Finding.inconclusive(obj, text)


def _effect(
    selector: NodeSelector, lost: dict[str, _Loss], nodes: dict[str, dict[str, str]]
) -> tuple[str, bool]:
    """Returns how the selection changes, empty if it does not, and whether that is sure to do harm."""
    upgraded = []
    for name, labels in nodes.items():
        removed = {key for key in labels if key in lost and lost[key].affects(name)}
        upgraded.append({key: value for key, value in labels.items() if key not in removed})

    if selector.expression:
        return _effect_on_expression(selector, lost, upgraded)

    before = [selector.matches(labels) for labels in nodes.values()]
    after = [selector.matches(labels) for labels in upgraded]
    effect = ""
    if before != after:
        effect = f"matches {sum(before)} of {len(nodes)} nodes, and {sum(after)} without"
    return effect, not any(after)


def _effect_on_expression(
    selector: NodeSelector, lost: dict[str, _Loss], upgraded: list[dict[str, str]]
) -> tuple[str, bool]:
    """An expression is not evaluated, so only its operators and the labels that it names decide."""
    expression = selector.expression
    if "||" in expression:
        has_successors = all(_SUCCESSORS.get(key) in selector.keys for key in lost)
        if has_successors and "&&" not in expression:
            return "", False
        return "may depend on", False

    if "!" in expression or any(lost.keys() <= labels.keys() for labels in upgraded):
        return "may depend on", False
    return "depends on", True


def _remedy(obj: Object, key: str) -> str:
    keep = f"set {key} in the template of a node pool; use a separate pool if only some nodes may have it"
    if _RESERVED.fullmatch(key):
        keep = f"set {key} with `kubectl label node` after each node is upgraded or replaced, not with a kubelet flag"
    if value_at(obj, "spec.local.path") or value_at(obj, "spec.hostPath.path"):
        return f"move the data off the node before it is replaced; if the node keeps its disk, set {key} on it again"
    # The affinity of a volume cannot be edited freely.
    if obj["kind"] == "PersistentVolume" or key not in _SUCCESSORS:
        return keep

    toleration = "; pods must also tolerate the taint with that key" if key == MASTER else ""
    return f"check that the same nodes have {_SUCCESSORS[key]}, and select that label{toleration}; or {keep}"
