"""Reads when the VolumeSnapshot was taken that a claim was restored from."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.suites.restore.volumes import ClaimSource
from pytest_k8sha.systems.csi_snapshots.snapshots import API, creation_time

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster


def _backup_time(cluster: Cluster, name: str, namespace: str) -> float | None:
    snapshot = cluster.resource(API, "VolumeSnapshot").find(name, namespace)
    return creation_time(snapshot) if snapshot else None


CLAIM_SOURCES = [ClaimSource("VolumeSnapshot", _backup_time)]
