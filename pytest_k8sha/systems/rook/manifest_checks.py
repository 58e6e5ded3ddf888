"""Applies the part of AVL-STO-001 that needs no status to manifests."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.models.workloads.resource_checks import evaluate_object

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding
    from pytest_k8sha.models.workloads.manifests import Manifests

_KINDS = ("CephCluster", "CephBlockPool", "CephFilesystem", "CephObjectStore")


def redundancy(manifests: Manifests) -> Iterator[Finding]:
    """Yields the findings about the numbers of daemons and copies. A patch may still raise them."""
    for kind in _KINDS:
        for obj in manifests.inventory.objects("ceph.rook.io", kind):
            # The linter calls this function for every input, and few have Ceph.
            from pytest_k8sha.systems.rook.redundancy import spec_problems

            for finding in evaluate_object(obj, spec_problems):
                remedy = (
                    finding.remedy
                    or "run three monitors and two managers, and keep three copies in each pool"
                )
                yield replace(finding, remedy=remedy, severity="warning")
