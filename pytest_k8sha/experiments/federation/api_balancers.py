"""The hosts that share the virtual address of a cluster's API, as the federation plan declares them."""

from __future__ import annotations

from ipaddress import ip_address
from typing import Annotated

from pydantic import Field, field_validator

from pytest_k8sha.core.add_ons import VirtualAddressSystem
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.core.plan_file import PlanModel
from pytest_k8sha.core.registry import ExtensionPoint

VIRTUAL_ADDRESSES: ExtensionPoint[VirtualAddressSystem] = ExtensionPoint(
    "AddOn.virtual_addresses", VirtualAddressSystem
)


def systems_by_name() -> dict[str, VirtualAddressSystem]:
    return {system.name: system for system in VIRTUAL_ADDRESSES}


class BalancerPlan(PlanModel):
    """The load balancer hosts in front of the API servers of one cluster."""

    system: str = Field(description="the program that moves the address")
    address: str = Field(description="the virtual IP address")
    port: int = Field(
        default=6443, ge=1, le=65535, description="the port of the API at that address"
    )
    hosts: dict[str, Annotated[list[str], Field(min_length=1)]] = Field(
        min_length=2,
        description="for each host, a command that runs its last argument in a shell there, such as [ssh, root@lb1]",
    )
    stop: str = Field(
        default="",
        description="the shell command that stops the proxy; default: that of the system",
    )
    start: str = Field(default="", description="starts the proxy, and succeeds if it already runs")
    running: str = Field(default="", description="exits with 0 only while the proxy runs")

    @field_validator("system")
    @classmethod
    def _system(cls, value: str) -> str:
        if value not in systems_by_name():
            raise ValueError(f"unknown system {value!r}; allowed: {', '.join(systems_by_name())}")
        return value

    @field_validator("address")
    @classmethod
    def _address(cls, value: str) -> str:
        try:
            return str(ip_address(value))
        except ValueError:
            raise ValueError(
                f"{value!r} is not an IP address; write it without a port or prefix length"
            ) from None

    @property
    def url(self) -> str:
        return f"https://{join_host_port(self.address, self.port)}"
