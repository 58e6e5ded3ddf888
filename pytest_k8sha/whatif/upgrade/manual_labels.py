"""Finds the labels that were set with kubectl on nodes that an upgrade replaces."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.availability.node_pools.generations import POOL_LABELS, pool_name
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


class ManualLabel(NamedTuple):
    """A label that someone set, or may have set, with kubectl on one node of a pool."""

    key: str
    node: str
    pool: str
    doubt: str
    """Why a new node may have the label all the same; empty if nothing suggests that."""


def find(nodes: Iterable[Object]) -> Iterator[ManualLabel]:
    """Yields the labels that a new node of the same pool may lack. Nodes without a pool can be upgraded in place."""
    pools = grouped((pool_name(node, POOL_LABELS), node) for node in nodes)
    for pool, members in pools.items():
        if pool:
            yield from _in_pool(pool, members)


def _in_pool(pool: str, nodes: list[Object]) -> Iterator[ManualLabel]:
    members = [(node, _set_with_kubectl(node)) for node in nodes]

    # A label that one node got without kubectl comes with the pool.
    automatic = set()
    for node, by_kubectl in members:
        automatic |= {(k, v) for k, v in labels_of(node).items() if k not in by_kubectl}

    common = set.intersection(*(set(labels_of(node).items()) for node in nodes))
    common_keys = set.intersection(*(set(labels_of(node)) for node in nodes))
    for node, by_kubectl in members:
        for key, value in labels_of(node).items() - automatic:
            if by_kubectl[key]:
                doubt = "the template of the pool sets it too" if (key, value) in common else ""
                yield ManualLabel(key, name_of(node), pool, doubt)
            elif key not in common_keys:
                doubt = "kubectl set another label, which a copy does not show"
                yield ManualLabel(key, name_of(node), pool, doubt)


def _set_with_kubectl(node: Object) -> dict[str, bool]:
    """The keys that kubectl may have set, and whether that is certain. A copy has managers without their fields."""
    manual = set[str]()
    automatic = set[str]()
    for entry in node["metadata"].get("managedFields") or ():
        if entry.get("manager") == "kubectl-label" and not entry.get("fieldsV1"):
            return dict.fromkeys(labels_of(node), False)
        keys = manual if entry.get("manager", "").startswith("kubectl") else automatic
        keys.update(
            name.removeprefix("f:")
            for name in value_at(entry, "fieldsV1.f:metadata.f:labels") or ()
        )

    return dict.fromkeys(manual - automatic, True)
