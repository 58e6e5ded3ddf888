"""Checks that the replicas of each Longhorn volume are on separate nodes, and not all in one zone. Read-only."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.storage import REDUNDANCY_CONTROLS, report_problems
from pytest_k8sha.extension import Cause, NotEvaluated, Problem, check, name_of, value_at
from pytest_k8sha.systems.longhorn.recurring_jobs import API_VERSION

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

SHARE_NODES = "replica-soft-anti-affinity"
"""The setting that lets the replicas of a volume share a node."""

_REBALANCE = "set spec.replicaAutoBalance: best-effort, so that Longhorn builds a new replica before it removes one"


@check(
    "AVL-STO-008",
    "The replicas of every Longhorn volume are on separate nodes, and not all in one zone",
    severity="critical",
    impact="observe",
    why="Longhorn calls a volume healthy even if all of its replicas are on one node.",
    remedy="Provide a node with free space for each replica, and turn off the soft anti-affinity for nodes.",
    controls=REDUNDANCY_CONTROLS,
    requires=["kind:replicas.longhorn.io"],
    causes=[
        Cause(
            "longhorn-replicas-not-spread",
            "loss",
            "{object} {does|do} not keep replicas on separate nodes or zones",
        )
    ],
)
def check_placement(cluster: ConnectedCluster, judge: Judge) -> None:
    """Replicas may be in one zone only if no other zone has a node for one. Soft anti-affinity for
    nodes fails, because it lets Longhorn rebuild a replica next to another. A volume with fewer
    than two scheduled replicas is skipped, and left to AVL-STO-002.
    """
    volumes = cluster.snapshot.current(API_VERSION, "Volume")
    if not volumes:
        raise NotEvaluated("there is no Volume")

    hosts: dict[str, list[str]] = {}
    for replica in cluster.snapshot.current(API_VERSION, "Replica"):
        spec = replica["spec"]
        # An inactive replica shares its data with an active one, during an upgrade or a migration.
        if spec.get("nodeID") and not spec.get("failedAt") and spec.get("active", True):
            hosts.setdefault(spec.get("volumeName", ""), []).append(spec["nodeID"])

    nodes = {name_of(node): node for node in cluster.snapshot.current(API_VERSION, "Node")}
    settings = {
        name_of(s): s.get("value") for s in cluster.snapshot.current(API_VERSION, "Setting")
    }
    for volume in volumes:
        placed = sorted(hosts.get(name_of(volume), []))
        if len(placed) > 1:
            problems = placement_problems(
                volume, placed, nodes, may_share=settings.get(SHARE_NODES) == "true"
            )
            report_problems(judge, volume, problems, f"its replicas are on {', '.join(placed)}")
        else:
            judge.skipped(volume, "it has fewer than two scheduled replicas (see AVL-STO-002)")


def placement_problems(
    volume: Object, hosts: Sequence[str], nodes: Mapping[str, Object], *, may_share: bool
) -> Iterator[Problem]:
    """Reports replicas that share a node or a zone, or that may come to share a node.

    ``hosts`` has the node of each replica, and ``may_share`` is the global setting `SHARE_NODES`.
    """
    [(host, count)] = Counter(hosts).most_common(1)
    zones = {value_at(nodes.get(name), "status.zone") for name in hosts}
    other_zones = sorted(_schedulable_zones(volume, nodes) - zones)
    if count > 1:
        message = f"{count} of its {len(hosts)} replicas are on node {host}"
        remedy = f"provide a node with free space for each replica, and {_REBALANCE}"
        yield Problem(message, "replicas-share-node", remedy=remedy)
    elif len(zones) == 1 and all(zones) and other_zones:
        message = f"all of its replicas are in zone {zones.pop()}, although {other_zones[0]} has a node for one"
        remedy = f"provide free space in another zone, and {_REBALANCE}"
        yield Problem(message, "replicas-share-zone", remedy=remedy)

    override = volume["spec"].get("replicaSoftAntiAffinity")
    if override == "enabled":
        source = "spec.replicaSoftAntiAffinity"
    elif may_share and override != "disabled":
        source = f"the setting {SHARE_NODES}"
    else:
        return

    remedy = f"first provide a node with free space for each replica, then turn off {source}"
    message = f"{source} lets Longhorn rebuild a replica on a node that already has one"
    yield Problem(message, "replicas-may-share-node", remedy=remedy)


def _schedulable_zones(volume: Object, nodes: Mapping[str, Object]) -> set[str]:
    """Returns the zones with a node that allows scheduling, and has the tags that the volume selects."""
    required_tags = set(volume["spec"].get("nodeSelector") or [])
    zones = set()
    for node in nodes.values():
        zone = value_at(node, "status.zone")
        tags = set(node["spec"].get("tags") or [])
        if zone and node["spec"].get("allowScheduling") and required_tags <= tags:
            zones.add(zone)
    return zones
