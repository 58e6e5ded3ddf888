"""What outside systems add to the measured usage."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.usage.model import Peaks
    from pytest_k8sha.clusters.usage.options import MonitoringOptions
    from pytest_k8sha.core.kubernetes.objects import Object


class Query(NamedTuple):
    """A PromQL expression for one day, with ``$labels`` at the end of each selector.

    The values of the labels ``by`` form the key of a series. Without ``has_trend``, only the last day is read.
    """

    expression: str
    by: tuple[str, ...] = ()
    has_trend: bool = True


class NodeAddresses(NamedTuple):
    """How many pod addresses a node can have. ``origin`` says why, as in ``its range is 10.0.0.0/26``."""

    limit: int
    origin: str
    remedy: str
    is_range: bool = False
    """Whether the addresses are those of the node's ``podCIDR``."""


class AddressFailure(NamedTuple):
    seen: str
    remedy: str


@dataclass(frozen=True, kw_only=True)
class UsageSupport:
    """Each function returns None if its system is not in use."""

    read_peaks: Callable[[MonitoringOptions], Peaks | None] = lambda _: None
    queries: Mapping[str, Query] = field(default_factory=dict)
    """Further series of `Peaks`, by the name of their measure."""
    node_addresses: Callable[[Object, Sequence[Object], Peaks], NodeAddresses | None] | None = None
    """Gets a node with its pods."""
    address_failure: Callable[[Peaks], AddressFailure | None] = lambda _: None
    """Says that the network recently had no address left for a node."""


USAGE_SUPPORT: ExtensionPoint[UsageSupport] = ExtensionPoint("AddOn.usage_support", UsageSupport)
