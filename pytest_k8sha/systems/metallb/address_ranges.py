"""The address pools of MetalLB."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import AddressRange, Object, RangeSource, name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.models.network.address_ranges import Reader

GROUP = "metallb.io"


def ranges_of(pool: Object) -> list[AddressRange]:
    source = f"IPAddressPool {name_of(pool)}"
    return [
        AddressRange("load-balancers", str(text), source)
        for text in value_at(pool, "spec.addresses") or ()
    ]


def _ranges(read: Reader) -> list[AddressRange]:
    return [entry for pool in read(GROUP, "IPAddressPool") for entry in ranges_of(pool)]


ADDRESS_RANGES = [RangeSource(ranges=_ranges)]
