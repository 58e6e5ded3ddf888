"""The price file: the hourly price of each resource that tenants use."""

from __future__ import annotations

from pathlib import Path

from pydantic import BaseModel, ConfigDict, Field

from pytest_k8sha.core.yaml_io import models

HOURS = 730.0
"""Hours in an average month: 365 * 24 / 12."""


class Rates(BaseModel):
    """Prices for an hour, in the file's currency."""

    model_config = ConfigDict(extra="forbid", allow_inf_nan=False)

    cpu: float = Field(0.0, ge=0, description="hourly price of one requested CPU")
    memory: float = Field(0.0, ge=0, description="hourly price of one GiB of requested memory")
    storage: float = Field(
        0.0, ge=0, description="hourly price of one GiB that a volume claim requests"
    )
    loadBalancer: float = Field(  # noqa: N815
        0.0, ge=0, description="hourly price of one Service of type LoadBalancer"
    )


class Prices(BaseModel):
    """A price file."""

    model_config = ConfigDict(extra="forbid", allow_inf_nan=False)

    currency: str = Field(
        "EUR", min_length=1, max_length=8, description="the currency of the prices"
    )
    hours: float = Field(HOURS, gt=0, le=9000, description="the billing period in hours")
    prices: Rates = Field(description="the hourly prices")


def read(path: Path) -> Prices:
    """Reads a price file. Raises `FileProblems` with the line and field of every validation error."""
    return models.load(path, Prices)
