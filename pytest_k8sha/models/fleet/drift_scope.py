"""What a comparison of clusters left out, so that "no differences" is not taken for "identical"."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.normalize import NEVER
from pytest_k8sha.core.kubernetes.objects import group_of, is_kubernetes_group
from pytest_k8sha.core.text import listed

if TYPE_CHECKING:
    from collections import Counter

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind

_FIRST = ("Secret", "PersistentVolumeClaim", "HorizontalPodAutoscaler", "StorageClass")
"""The kinds that a standby is most likely to need."""
_SHOWN = 6


@dataclass(frozen=True)
class LeftOut:
    """``kinds`` are served, and were not read. ``objects`` counts those that were read and ignored, by the reason.
    ``namespace`` and ``labels`` limited what was read, and ``overrides`` are the intended differences."""

    kinds: list[str]
    objects: Counter[str]
    namespace: str
    labels: str
    overrides: list[str]

    def parts(self) -> Iterator[str]:
        """Yields phrases that complete "not compared: …"."""
        if self.kinds:
            yield f"the kinds {listed(self.kinds, _SHOWN)}"
        if self.namespace:
            yield f"namespaces other than {self.namespace}"
        if self.labels:
            yield f"objects that do not match {self.labels}"
        if self.objects:
            yield f"objects of the system or of a controller ({self.objects.total()})"
        if self.overrides:
            yield f"the overridden fields {listed(self.overrides)}"


def other_kinds(
    clusters: Iterable[ConnectedCluster],
    kinds: Iterable[tuple[str, str]],
    optional: Collection[tuple[str, str]] = (),
) -> list[str]:
    """Returns the served kinds besides those that were passed to `drift.gather`, as APIVERSION/KIND."""
    covered = {(group_of({"apiVersion": version}), kind) for version, kind in kinds} | {
        *optional,
        *NEVER,
    }
    others: dict[tuple[str, str], Kind] = {}
    for cluster in clusters:
        for kind in cluster.client.discovery.preferred:
            is_stored = {"create", "list"} <= kind.verbs
            if is_stored and (kind.group, kind.kind) not in covered:
                others.setdefault((kind.group, kind.kind), kind)
    return [f"{kind.api_version}/{kind.kind}" for kind in sorted(others.values(), key=_rank)]


def _rank(kind: Kind) -> tuple[int, bool, bool, str]:
    """Custom resources come early: they stand for the workloads that their operators own, which are ignored."""
    position = _FIRST.index(kind.kind) if kind.kind in _FIRST else len(_FIRST)
    is_built_in = is_kubernetes_group(kind.group)
    return position, is_built_in, not kind.namespaced, kind.qualified
