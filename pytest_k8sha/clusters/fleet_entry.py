"""What a run stores about each of its clusters, so that all its processes can open them."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import TenantSpec


@dataclass
class FleetEntry:
    """One of the run's clusters, as stored in ``fleet.json``.

    ``place`` is its folder, and ``problem`` why it is unavailable. ``reused`` marks a kept cluster.
    The other fields are those of its `ClusterSpec`.
    """

    place: str = ""
    problem: str = ""
    ceiling: str | None = None
    reused: bool = False
    apply: list[str] = field(default_factory=list)
    images: list[str] = field(default_factory=list)
    build: dict[str, str] = field(default_factory=dict)
    restore: str = ""
    metadata_service: str | None = None
    tenants: list[TenantSpec] = field(default_factory=list)

    def __post_init__(self) -> None:
        from pytest_k8sha.clusters.spec import TenantSpec

        self.tenants = [TenantSpec.model_validate(tenant) for tenant in self.tenants]

    def as_dict(self) -> dict[str, object]:
        return {**vars(self), "tenants": [t.model_dump(mode="json") for t in self.tenants]}
