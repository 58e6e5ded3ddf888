"""The address ranges that a cluster announces to Submariner, and the clusters that it is connected to."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import AddressRange, Membership, Object, RangeSource, name_of, value_at
from pytest_k8sha.systems.submariner import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.models.network.address_ranges import Purpose, Reader

FIELDS: dict[Purpose, str] = {
    "pods": "cluster_cidr",
    "services": "service_cidr",
    "global": "global_cidr",
}


def ranges_of(cluster: Object) -> list[AddressRange]:
    source = f"Submariner's Cluster {name_of(cluster)}"
    cidrs = (
        (purpose, cidr)
        for purpose, field in FIELDS.items()
        for cidr in value_at(cluster, f"spec.{field}") or ()
    )
    return [AddressRange(purpose, cidr, source) for purpose, cidr in cidrs if cidr]


def routed(cluster: Object) -> list[Purpose]:
    """With Globalnet, other clusters see only the global range."""
    if any(value_at(cluster, "spec.global_cidr") or ()):
        return ["global"]
    return ["pods", "services"]


def membership(read: Reader) -> tuple[Object | None, list[Object]]:
    """Returns the Cluster of this cluster, and those of its peers. The copies of a broker are in another namespace."""
    for gateway in read(GROUP, "Gateway"):
        local_id = value_at(gateway, "status.localEndpoint.cluster_id")
        if local_id:
            namespace = gateway["metadata"].get("namespace")
            clusters = [
                obj
                for obj in read(GROUP, "Cluster")
                if obj["metadata"].get("namespace") == namespace
            ]
            by_id = {value_at(obj, "spec.cluster_id"): obj for obj in clusters}
            return by_id.pop(local_id, None), [*by_id.values()]
    return None, []


def _ranges(read: Reader) -> list[AddressRange]:
    local, _ = membership(read)
    return ranges_of(local) if local else []


def _memberships(read: Reader) -> Iterator[Membership]:
    local, peers = membership(read)
    if local:
        ids = [peer["spec"]["cluster_id"] for peer in peers]
        yield Membership("Submariner", local["spec"]["cluster_id"], ids, routed(local))


ADDRESS_RANGES = [RangeSource(ranges=_ranges, memberships=_memberships)]
