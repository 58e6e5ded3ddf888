"""What the ``cluster`` line of a record says about the kind of a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from pytest_k8sha.drills.continuity.index.entries import ClusterEntry

Nodes = Literal["real", "simulated", "mixed", ""]

NODE_CAPABILITIES = ("nodes:real", "nodes:simulated", "kind_nodes")
"""The capabilities that say what the nodes are. The record of a drill has only these, as ``node_capabilities``."""


def nodes_of(facts: Mapping[str, Any]) -> Nodes:
    """Returns whether containers run on the nodes. Empty if the record does not say."""
    capabilities = _capabilities(facts)
    has_real = "nodes:real" in capabilities
    if facts.get("provider") in ("local", "twin"):
        return "simulated"
    if "nodes:simulated" in capabilities:
        return "mixed" if has_real else "simulated"
    return "real" if has_real else ""


def is_test_cluster(facts: Mapping[str, Any]) -> bool:
    """Whether k8sha or kind created the cluster, or its nodes are simulated. A context can lead to such a cluster."""
    if facts.get("made") or facts.get("provider") == "kind":
        return True
    return nodes_of(facts) == "simulated" or "kind_nodes" in _capabilities(facts)


def index_entry(
    name: str, facts: Mapping[str, Any], left_out: tuple[str, ...] = ()
) -> ClusterEntry:
    """Returns what the index keeps of a cluster."""
    return ClusterEntry(
        name=name,
        uid=str(facts.get("uid") or ""),
        nodes=nodes_of(facts),
        is_test_cluster=is_test_cluster(facts),
        left_out=left_out,
    )


def _capabilities(facts: Mapping[str, Any]) -> Mapping[str, Any]:
    recorded = facts.get("capabilities") or facts.get("node_capabilities")
    return recorded if isinstance(recorded, dict) else {}
