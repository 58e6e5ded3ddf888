"""The protocol of a tenancy model, and the names of the isolation promises."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.models.tenants.promises import PROMISES
from pytest_k8sha.models.tenants.tenant import TenancyModel

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import TenantSpec

__all__ = ["PROMISES", "TenancyModel", "check_promises", "promised"]


def check_promises(words: Iterable[str]) -> None:
    """Raises `UsageError` for a name that is not in `PROMISES`."""
    for promise in words:
        if promise not in PROMISES:
            raise UsageError("unknown promise of a tenancy model", value=promise, allowed=PROMISES)


def promised(order: TenantSpec, made: Iterable[str]) -> list[str]:
    """Returns the promises listed in a tenant spec, or by default those of its model. Raises `UsageError` for one that
    is unknown, or that the model does not support."""
    allowed = sorted(made)
    for promise in order.promises:
        if promise not in allowed:
            message = f"tenant {order.name}: the model {order.model} makes no such promise"
            raise UsageError(message, value=promise, allowed=allowed)

    return sorted(order.promises) or allowed
