"""Compares the pools and monitors of Ceph with the hosts and zones that really have its daemons. Read-only."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.extension import Object, Problem, labels_of, name_of, value_at
from pytest_k8sha.systems.rook.fixes import DAEMONS, LOCATION

DEVICE_CLASS = "device-class"
"""The label of an OSD pod with its CRUSH device class."""

MIN_ZONES = 3
"""With fewer zones, no placement of the monitors keeps a majority after the loss of each zone."""


def monitor_problems(
    ceph: Object, monitors: Sequence[Object], osds: Sequence[Object], nodes: Sequence[Object]
) -> Iterator[Problem]:
    """Yields a problem if the ready ``monitors`` lose their quorum with one node, or with one zone if the OSDs span
    enough zones or the cluster is stretched."""
    _, default_count = DAEMONS["mon"]
    configured = int(value_at(ceph, "spec.mon.count") or default_count)
    quorum = max(len(monitors), configured) // 2 + 1

    zone_of = {name_of(node): labels_of(node).get(ZONE) for node in nodes}
    hosts = [pod["spec"]["nodeName"] for pod in monitors]
    domains = {"node": Counter(hosts)}
    osd_zones = {zone_of.get(pod["spec"]["nodeName"]) for pod in osds} - {None}
    if len(osd_zones) >= MIN_ZONES or value_at(ceph, "spec.mon.stretchCluster.zones"):
        domains["zone"] = Counter(filter(None, map(zone_of.get, hosts)))

    for kind, counts in domains.items():
        for domain, count in counts.most_common(1):
            if len(monitors) - count < quorum:
                message = (
                    f"{kind} {domain} has {count} of the {len(monitors)} ready monitors, and the quorum is {quorum}: "
                    "its loss stops all I/O"
                )
                setting = (
                    "spec.mon.zones" if kind == "zone" else "spec.mon.allowMultiplePerNode: false"
                )
                remedy = (
                    f"run 3 or 5 ready monitors, each in another {kind}: set {setting}, then move one monitor at "
                    "a time by scaling its Deployment to 0, and wait until Rook has replaced it"
                )
                yield Problem(message, f"monitors-share-{kind}", remedy=remedy)
                return


def pool_problems(pool: Object, field: str, osds: Sequence[Object]) -> Iterator[Problem]:
    """Yields the problems of a pool's spec with the ready ``osds``. ``field`` names it in a file system or store."""
    where = f" in {field}" if field else ""
    suffix = f":{field}" if field else ""
    needed, _ = _redundancy(pool)
    domain = pool.get("failureDomain") or "host"
    serving = [osd for osd in osds if _serves(pool, labels_of(osd))]

    available = _count_domains(serving, domain)
    if available < needed:
        restrictions = [key for key in ("deviceClass", "crushRoot") if pool.get(key)]
        limits = "".join(f" with {key} {pool[key]}" for key in restrictions)
        verb = "is" if available == 1 else "are"
        message = (
            f"failureDomain {domain}{where} needs {needed} {domain}s with a ready OSD{limits}, and there "
            f"{verb} {available}, so Ceph cannot place every copy or chunk"
        )
        remedy = (
            f"add OSDs in more {domain}s, or repair those that are down; "
            "label each node before its OSDs are created"
        )
        yield Problem(message, f"too-few-failure-domains{suffix}", remedy=remedy)
    elif domain == "host":
        yield from _host_problems(pool, serving, where, suffix)


def _host_problems(
    pool: Object, serving: Sequence[Object], where: str, suffix: str
) -> Iterator[Problem]:
    """Yields why different CRUSH hosts may fail together. ``where`` is for the message, ``suffix`` for the code."""
    # An OSD on a portable volume is a CRUSH host of its own, wherever its pod runs.
    hosts = {(osd["spec"]["nodeName"], _location(osd, "host")) for osd in serving}
    hosts_by_node = Counter(node for node, _ in hosts)
    for node, count in hosts_by_node.most_common(1):
        if count > 1:
            effect = f"so it may hold several copies or chunks{where}"
            message = f"node {node} runs the OSDs of {count} CRUSH hosts, {effect}"
            remedy = "spread the OSD pods over nodes with topologySpreadConstraints in their storageClassDeviceSet"
            yield Problem(message, f"crush-hosts-share-node{suffix}", remedy=remedy)

    zoned_hosts = {(_location(osd, "zone"), _location(osd, "host")) for osd in serving}
    hosts_by_zone = Counter(zone for zone, _ in zoned_hosts if zone)
    needed, may_lose = _redundancy(pool)
    could_use_zones = len(hosts_by_zone) >= max(MIN_ZONES, needed)
    if could_use_zones and max(hosts_by_zone.values()) > max(1, may_lose):
        message = (
            f"the OSDs span {len(hosts_by_zone)} zones, but failureDomain is host{where}, so one zone may hold "
            "enough copies or chunks to stop I/O when it is lost"
        )
        remedy = (
            "check that each zone has room for one copy of the data, then set failureDomain: zone (with "
            "enableCrushUpdates: true, which moves data), or migrate to a new pool if this one is erasure coded"
        )
        yield Problem(message, f"pool-ignores-zones{suffix}", remedy=remedy)


def _redundancy(pool: Object) -> tuple[int, int]:
    """Returns how many failure domains a pool needs, and how many it may lose before I/O stops."""
    coded = pool.get("erasureCoded") or {}
    if coded.get("codingChunks"):
        # Ceph's default min_size is one more than the data chunks.
        return coded.get("dataChunks", 0) + coded["codingChunks"], coded["codingChunks"] - 1

    replicated = pool.get("replicated") or {}
    per_domain = replicated.get("replicasPerFailureDomain") or 1
    needed = math.ceil(replicated.get("size", 0) / per_domain)
    # Ceph's default min_size is size - size / 2.
    return needed, needed // 2


def _count_domains(osds: Sequence[Object], domain: str) -> int:
    if domain == "osd":
        return len(osds)
    return len({_location(osd, domain) for osd in osds} - {None})


def _location(osd: Object, level: str) -> str | None:
    """Returns the name of the CRUSH bucket of an OSD's pod at a level such as host or zone."""
    return labels_of(osd).get(LOCATION + level)


def _serves(pool: Object, osd: Mapping[str, str]) -> bool:
    """Whether an OSD has the pool's device class and CRUSH root. An OSD without the label may have either."""
    selectors = {DEVICE_CLASS: pool.get("deviceClass"), f"{LOCATION}root": pool.get("crushRoot")}
    return all(
        not required or (osd.get(label) or required) == required
        for label, required in selectors.items()
    )
