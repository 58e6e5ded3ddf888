"""The ranges from which Cilium assigns addresses, and the clusters of its mesh."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import AddressRange, Membership, RangeSource, name_of, value_at
from pytest_k8sha.systems.cilium.cluster_mesh import member_of
from pytest_k8sha.systems.cilium.settings import CONFIG_MAP

if TYPE_CHECKING:
    from pytest_k8sha.models.network.address_ranges import Reader


def _cluster_pool(data: dict[str, str]) -> Iterator[AddressRange]:
    """Yields the pod ranges in cilium-config. They are unused in another IPAM mode, or behind another CNI plugin."""
    if data.get("ipam", "cluster-pool") != "cluster-pool":
        return
    if data.get("cni-chaining-mode", "none") != "none":
        return

    for family, default in (("ipv4", "true"), ("ipv6", "false")):
        cidrs = data.get(f"cluster-pool-{family}-cidr", "").replace(",", " ").split()
        if data.get(f"enable-{family}", default) == "true":
            for cidr in cidrs:
                yield AddressRange("pods", cidr, f"ConfigMap {CONFIG_MAP}")


def _ranges(read: Reader) -> Iterator[AddressRange]:
    if read("cilium.io", "CiliumNode"):
        for config_map in read("", "ConfigMap", CONFIG_MAP):
            yield from _cluster_pool(config_map.get("data") or {})

    for pool in read("cilium.io", "CiliumPodIPPool"):
        for cidr in (
            *(value_at(pool, "spec.ipv4.cidrs") or ()),
            *(value_at(pool, "spec.ipv6.cidrs") or ()),
        ):
            yield AddressRange("pods", cidr, f"CiliumPodIPPool {name_of(pool)}")

    for pool in read("cilium.io", "CiliumLoadBalancerIPPool"):
        for block in value_at(pool, "spec.blocks") or value_at(pool, "spec.cidrs") or ():
            value = (
                block.get("cidr")
                or f"{block.get('start')}-{block.get('stop') or block.get('start')}"
            )
            yield AddressRange("load-balancers", value, f"CiliumLoadBalancerIPPool {name_of(pool)}")


def _memberships(read: Reader) -> Iterator[Membership]:
    if read("cilium.io", "CiliumNode") and (member := member_of(read)):
        yield Membership("Cilium cluster mesh", member.name, member.peers, ["pods"])


ADDRESS_RANGES = [RangeSource(ranges=_ranges, memberships=_memberships)]
