"""Chooses the nodes that are lost or drained."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.checks.availability.node_pools.generations import POOL_LABELS
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.well_known_labels import BETA_ZONE, REGION, ZONE
from pytest_k8sha.core.model import LABEL_KEY
from pytest_k8sha.whatif.outcomes import Scenario

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

_ALIASES = {
    "zone": (ZONE, BETA_ZONE),
    "region": (REGION,),
    "pool": POOL_LABELS,
}


def parse(selector: str) -> dict[str, list[str]]:
    """Parses ``zone=a+b,pool=blue`` into the accepted values of each key. Raises `UsageError`."""
    terms: dict[str, list[str]] = {}
    for term in selector.split(","):
        key, _, values = (part.strip() for part in term.partition("="))
        if not (LABEL_KEY.fullmatch(key) and re.fullmatch(r"[\w.-]+(\+[\w.-]+)*", values)):
            remedy = (
                "write zone=NAME, pool=NAME, node=NAME or LABEL=VALUE; join several values with +"
            )
            raise UsageError("invalid node selector", value=selector, remedy=remedy)
        terms.setdefault(key, []).extend(values.split("+"))
    return terms


def selected(
    snapshot: ClusterSnapshot, action: Literal["lose", "drain"], selector: str
) -> Scenario:
    """Returns the scenario for the nodes that match all terms of a selector."""
    candidates = _sorted_nodes(snapshot)
    names = []
    for key, values in parse(selector).items():
        _require_values(candidates, key, values, selector)
        candidates = [node for node in candidates if set(values).intersection(_values(node, key))]
        names.append(f"{key} {' and '.join(values)}")

    return Scenario(action, ", ".join(names), tuple(map(name_of, candidates)))


def all_selected(
    snapshot: ClusterSnapshot, lose: Iterable[str], drain: Iterable[str]
) -> list[Scenario]:
    """Returns a scenario for each selector of ``--lose`` and ``--drain``."""
    losses = [selected(snapshot, "lose", selector) for selector in lose]
    drains = [selected(snapshot, "drain", selector) for selector in drain]
    return losses + drains


def _require_values(nodes: list[Object], key: str, values: Iterable[str], selector: str) -> None:
    """Raises `UsageError` for a key or value that none of the nodes has, since a typo would otherwise pass."""
    existing: set[str] = set()
    for node in nodes:
        existing.update(_values(node, key))

    if not existing:
        keys = {"node"}.union(*map(labels_of, nodes))
        raise UsageError("no node has this label", value=key, allowed=sorted(keys))

    unknown = set(values) - existing
    if unknown:
        raise UsageError(
            f"no node matches {selector}", value=min(unknown), allowed=sorted(existing)
        )


def zones(snapshot: ClusterSnapshot) -> list[Scenario]:
    """The loss of each zone."""
    names = sorted({zone for node in snapshot["nodes"] for zone in _values(node, "zone")[:1]})
    return [selected(snapshot, "lose", f"zone={name}") for name in names]


def survivable_zones(snapshot: ClusterSnapshot) -> list[Scenario]:
    """Like `zones`, but empty if there is only one."""
    losses = zones(snapshot)
    return losses if len(losses) > 1 else []


def nodes(snapshot: ClusterSnapshot) -> list[Scenario]:
    """The loss of each ready node."""
    return [Scenario("lose", f"node {name}", (name,)) for name in upgrade(snapshot).nodes]


def upgrade(snapshot: ClusterSnapshot) -> Scenario:
    """The drain of each ready node, in the order of their names."""
    return Scenario(
        "upgrade",
        "upgrade",
        tuple(name_of(node) for node in _sorted_nodes(snapshot) if is_ready(node)),
    )


def _values(node: Object, key: str) -> list[str]:
    """Returns the values that a node has for a selector key, which is a label, an alias or ``node``."""
    labels = labels_of(node)
    if key == "node":
        return [name_of(node)]
    return list(filter(None, map(labels.get, (*_ALIASES.get(key, ()), key))))


def _sorted_nodes(snapshot: ClusterSnapshot) -> list[Object]:
    """Sorts by name, with numbers by their value: node-2 comes before node-10."""
    return sorted(
        snapshot["nodes"],
        key=lambda node: re.sub(r"\d+", lambda number: number[0].zfill(9), name_of(node)),
    )
