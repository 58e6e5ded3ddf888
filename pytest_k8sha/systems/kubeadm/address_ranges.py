"""The address ranges in a ClusterConfiguration."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.core.yaml_io.parser import InvalidYaml
from pytest_k8sha.extension import AddressRange, Object, RangeSource, value_at

if TYPE_CHECKING:
    from pytest_k8sha.models.network.address_ranges import Purpose, Reader

FIELDS: dict[Purpose, str] = {"pods": "podSubnet", "services": "serviceSubnet"}
DEFAULT_SERVICES = "10.96.0.0/12"


def configured(configuration: Object) -> Iterator[AddressRange]:
    """The ranges are fallbacks: a network add-on or a ServiceCIDR may have replaced them."""
    for purpose, field in FIELDS.items():
        value = value_at(configuration, f"networking.{field}")
        if value:
            for cidr in str(value).split(","):
                yield AddressRange(purpose, cidr.strip(), f"kubeadm's {field}", fallback=True)
        if purpose == "services" and not value:
            yield AddressRange(
                purpose, DEFAULT_SERVICES, f"kubeadm's default {field}", fallback=True
            )


def _ranges(read: Reader) -> Iterator[AddressRange]:
    for config_map in read("", "ConfigMap", "kubeadm-config"):
        text = value_at(config_map, "data.ClusterConfiguration")
        with suppress(InvalidYaml):
            if (
                text
                and config_map["metadata"].get("namespace") == "kube-system"
                and (root := tree.compose(text))
            ):
                yield from configured(root.plain())


ADDRESS_RANGES = [RangeSource(ranges=_ranges)]
