"""The space and the inodes of persistent volumes.

They come from Prometheus. The kubelet has them too, but the permission to ask it also allows commands in every pod.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.usage.nodes import why_no_series
from pytest_k8sha.clusters.usage import model
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.usage.figures import Figure, Gap, Observation, size

if TYPE_CHECKING:
    from pytest_k8sha.checks.availability.usage.scope import Scope

CODES = ("volume",)

_THRESHOLD = 0.85
_MEASURES = {
    "space": (model.VOLUME, model.VOLUME_SIZE),
    "inodes": (model.VOLUME_INODES, model.VOLUME_INODES_SIZE),
}
_REMEDY = (
    "raise spec.resources.requests.storage of the claim if its StorageClass allows expansion; otherwise move the "
    "data to a larger volume, or shorten the application's retention"
)


def figures(scope: Scope) -> Iterator[Observation]:
    peaks = scope.usage.peaks
    if model.VOLUME not in peaks.series:
        yield Gap("volumes", why_no_series(peaks, "kubelet_volume_stats_used_bytes"), CODES)
        return

    for claim in scope.selected("", "PersistentVolumeClaim"):
        if value_at(claim, "spec.accessModes") == ["ReadOnlyMany"]:  # it cannot grow
            continue

        ref = ObjectRef.of(claim)
        doubt = _doubt(ref, peaks)
        if doubt:
            yield Gap(ref, doubt)
            continue

        measured = list(_of_claim(ref, peaks))
        yield from measured
        if not measured:
            yield Gap(ref, "it is not mounted, or its driver reports no usage")


def _doubt(ref: ObjectRef, peaks: model.Peaks) -> str:
    """Returns why the figures may be those of another claim with the same name; empty if nothing suggests that."""
    key = f"{ref.namespace}/{ref.name}"
    used = peaks.latest(model.VOLUME, key)
    limit = peaks.latest(model.VOLUME_SIZE, key)
    if used is None:
        return ""

    if limit is None:
        return (
            "Prometheus has no size for it, or several; remedy: if the server has several clusters, "
            "select this one with the key prometheus_labels=NAME=VALUE"
        )
    if limit and used > limit * model.ABOVE_LIMIT:
        return "its peak of 24 hours exceeds its size, so it may be that of an earlier claim with this name"
    return ""


def _of_claim(ref: ObjectRef, peaks: model.Peaks) -> Iterator[Figure]:
    key = f"{ref.namespace}/{ref.name}"
    for name, (measure, limit_measure) in _MEASURES.items():
        used = peaks.latest(measure, key)
        limit = peaks.latest(limit_measure, key)
        if used is None or not limit:
            continue

        if name == "inodes":
            seen = f"{used:,.0f} of its {limit:,.0f} inodes are used"
        else:
            seen = f"{size(used)} of its {size(limit)} are used"
        yield Figure(
            ref,
            f"volume:{name}",
            used,
            limit,
            seen,
            remedy=_REMEDY,
            threshold=_THRESHOLD,
            basis="peak of 24 hours",
            daily=peaks.daily(measure, key),
        )
