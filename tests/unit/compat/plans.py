"""What the files that users write say, as this version reads them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path


def readers() -> dict[str, Callable[[Path], Any]]:
    """How each file of `stored/plans` is read."""
    from pytest_k8sha.checks import mutants
    from pytest_k8sha.clusters import spec
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.experiments.backups import plan as restore
    from pytest_k8sha.experiments.failover import plan as failover
    from pytest_k8sha.experiments.faults import files
    from pytest_k8sha.experiments.federation import plan as federation
    from pytest_k8sha.models.impact_analysis import bia
    from pytest_k8sha.models.tenants.discovery import mapping
    from pytest_k8sha.models.tenants.resource_usage import prices
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models

    return {
        "fleet.yaml": lambda path: spec.from_file(path, Registry(), Models()),
        "tenants.yaml": mapping.read,
        "prices.yaml": prices.read,
        "bia.yaml": bia.load,
        "restore.yaml": restore.load,
        "federation.yaml": lambda path: federation.load(path, ["prod", "stage", "east"], ["none"]),
        "failover.yaml": failover.load,
        "gate.yaml": failover.load,
        "experiments.yaml": lambda path: files.load([path]),
        "mutant.yaml": lambda path: mutants.load([path]),
    }


def plain(value: Any, folder: Path) -> Any:
    """As JSON data, with paths below ``folder``."""

    def one(item: Any) -> Any:
        return item.model_dump(mode="json") if hasattr(item, "model_dump") else vars(item)

    listed = (
        value
        if isinstance(value, dict)
        else list(value)
        if isinstance(value, list | tuple)
        else one(value)
    )
    return json.loads(
        json.dumps(listed, default=lambda v: one(v) if hasattr(v, "__dict__") else str(v)).replace(
            str(folder), ""
        )
    )
