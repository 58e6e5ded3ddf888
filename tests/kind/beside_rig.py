"""Set-ups that live beside each other in one namespace of a real cluster."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.settings import bundled

WORKLOADS = bundled("fixtures", "workloads")


def renamed(
    mutant: Mutant,
    names: tuple[str, ...],
    space: str,
    values: dict[str, str],
    folder: Path = WORKLOADS,
) -> list[dict[str, Any]]:
    """A set-up that lives beside others in one namespace: its objects of these names, and the claims that it mounts,
    bear the mutant's name as well. ``folder`` has the mutant's base."""
    found = []
    base = manifests.load([folder / f"{mutant.base}.yaml"], values)
    for one in mutant.changed(base):
        if one["metadata"]["name"] not in names:
            continue
        one["metadata"] = {
            **one["metadata"],
            "name": f"{one['metadata']['name']}-{mutant.name}",
            "namespace": space,
        }
        for spec in pod_specs(one):
            for volume in spec.get("volumes") or []:
                claim = volume.get("persistentVolumeClaim") or {}
                if claim.get("claimName") in names:
                    claim["claimName"] += f"-{mutant.name}"
        found.append(one)
    return found


def pod_specs(one: Any) -> Iterator[dict[str, Any]]:
    """The specs of the pods that an object makes."""
    if isinstance(one, dict):
        if "containers" in one:
            yield one
        for value in one.values():
            yield from pod_specs(value)
