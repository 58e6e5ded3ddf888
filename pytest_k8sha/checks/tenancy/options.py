"""The command-line options that tenancy checks read."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.resource_usage.prices import Prices
    from pytest_k8sha.models.tenants.resource_usage.usage import Thresholds


class TenancyOptions(Protocol):
    """The part of the ``k8sha_options`` fixture that these checks use. The suites cannot import the plugin."""

    @property
    def slo(self) -> float: ...

    @property
    def thresholds(self) -> Thresholds: ...

    @property
    def prices(self) -> Prices | None: ...
