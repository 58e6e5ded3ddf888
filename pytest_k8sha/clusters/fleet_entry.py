"""What a run stores about each of its clusters, so that all its processes can open them."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import TenantSpec


class FleetEntry:
    """One of the run's clusters, as stored in ``fleet.json``.

    ``place`` is its folder, and ``problem`` why it is unavailable. ``reused`` marks a kept cluster.
    The other fields are those of its `ClusterSpec`.
    """

    def __init__(
        self,
        place: str = "",
        problem: str = "",
        ceiling: str | None = None,
        reused: bool = False,  # noqa: FBT001, FBT002 - always passed by keyword
        apply: list[str] | None = None,
        tenants: list[TenantSpec | dict[str, object]] | None = None,
        restore: str = "",
        metadata_service: str | None = None,
        images: list[str] | None = None,
        build: dict[str, str] | None = None,
    ) -> None:
        from pytest_k8sha.clusters.spec import TenantSpec

        self.place = place
        self.problem = problem
        self.ceiling = ceiling
        self.reused = reused
        self.apply = list(apply or [])
        self.images = list(images or [])
        self.build = dict(build or {})
        self.restore = restore
        self.metadata_service = metadata_service
        self.tenants = [TenantSpec.model_validate(tenant) for tenant in tenants or []]

    def as_dict(self) -> dict[str, object]:
        return {**vars(self), "tenants": [t.model_dump(mode="json") for t in self.tenants]}
