"""The arguments of `can_reach`. Tenants import them without the methods of `Cluster`, which are slow to import."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class ReachSpec:
    """``source`` is a tenant, or a reference to a workload."""

    source: Any
    target: str | Mapping[str, Any]
    namespace: str
    port: int | str
    timeout: float
    source_namespace: str = ""
