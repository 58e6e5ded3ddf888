"""Finds the labels that were set with kubectl on nodes that an upgrade replaces."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.kube.objects import labels_of, name_of, value_at
from pytest_k8sha.whatif.scenarios import POOL_LABELS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object


class ManualLabel(NamedTuple):
    key: str
    node: str
    pool: str
    doubt: str
    """Why a new node may have the label all the same; empty if nothing suggests that."""


def find(nodes: Iterable[Object]) -> Iterator[ManualLabel]:
    """Ignores nodes without a pool, which can be upgraded in place."""
    pools = defaultdict(list)
    for node in nodes:
        pool = next(filter(None, map(labels_of(node).get, POOL_LABELS)), "")
        if pool:
            pools[pool].append((node, _set_with_kubectl(node)))

    for pool, members in pools.items():
        automatic = {
            label
            for node, keys in members
            for label in labels_of(node).items()
            if label[0] not in keys
        }
        common = set.intersection(*(set(labels_of(node).items()) for node, _ in members))
        common_keys = set.intersection(*(set(labels_of(node)) for node, _ in members))
        for node, keys in members:
            for key, value in labels_of(node).items() - automatic:
                if keys[key]:
                    doubt = "the template of the pool sets it too" if (key, value) in common else ""
                    yield ManualLabel(key, name_of(node), pool, doubt)
                elif key not in common_keys:
                    yield ManualLabel(
                        key,
                        name_of(node),
                        pool,
                        "kubectl set another label, which a copy does not show",
                    )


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
