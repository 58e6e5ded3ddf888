"""The ranges from which Calico assigns addresses."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import AddressRange, RangeSource, name_of, value_at
from pytest_k8sha.systems.calico.manifest_rules import CONFIG_MAP
from pytest_k8sha.systems.calico.network_addons import GROUPS
from pytest_k8sha.systems.calico.objects import OPERATOR_GROUP

if TYPE_CHECKING:
    from pytest_k8sha.models.network.address_ranges import Reader


def _assigns_pod_addresses(read: Reader) -> bool:
    """Returns whether pods get their addresses from Calico's pools.

    With another IPAM plugin, a pool may exist and stay unused.
    """
    plugins = (
        value_at(obj, "data.cni_network_config") or "" for obj in read("", "ConfigMap", CONFIG_MAP)
    )
    types = (value_at(obj, "spec.cni.ipam.type") for obj in read(OPERATOR_GROUP, "Installation"))
    return not any("host-local" in text for text in plugins) and set(types) <= {None, "Calico"}


def _ranges(read: Reader) -> Iterator[AddressRange]:
    """Yields the range of each IPPool or, if there is none, of each pool in the operator's Installation."""
    objects = read(GROUPS[0], "IPPool") or read(GROUPS[1], "IPPool")
    pools = [(pool.get("spec") or {}, f"IPPool {name_of(pool)}") for pool in objects]
    if not pools:
        for installation in read(OPERATOR_GROUP, "Installation"):
            specs = value_at(installation, "spec.calicoNetwork.ipPools") or ()
            pools += [(spec, f"Installation {name_of(installation)}") for spec in specs]

    for spec, source in pools:
        if "LoadBalancer" in (spec.get("allowedUses") or ()):
            yield AddressRange("load-balancers", str(spec.get("cidr")), source)
        elif _assigns_pod_addresses(read) and not spec.get("disabled"):
            # A disabled pool may list a remote range.
            yield AddressRange("pods", str(spec.get("cidr")), source)


ADDRESS_RANGES = [RangeSource(ranges=_ranges)]
