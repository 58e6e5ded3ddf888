"""When a Lease was last renewed.

Source: https://kubernetes.io/docs/concepts/architecture/leases/
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.timestamps import seconds_of


def age(lease: Mapping[str, Any], now: float) -> float | None:
    """Returns the seconds since the last renewal, or None. Never negative, though ``now`` is rounded to seconds."""
    renewed = (lease.get("spec") or {}).get("renewTime")
    if not renewed:
        return None
    return max(0.0, now - seconds_of(renewed))
