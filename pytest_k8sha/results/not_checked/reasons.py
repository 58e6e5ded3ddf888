"""Groups the results without a verdict by their reason."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import noun_for
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result


def by_reason(results: Iterable[Result]) -> list[tuple[str, list[Result]]]:
    """Groups results by reason, most frequent first. Reasons that differ only in their cluster prefix are merged."""
    groups: dict[tuple[bool, str], list[Result]] = {}
    for result in results:
        reason = result.reason.removeprefix(f"cluster {result.cluster}: ")
        names_cluster = reason != result.reason
        key = names_cluster, reason or "no reason was recorded"
        groups.setdefault(key, []).append(result)

    labelled = []
    for (names_cluster, reason), members in groups.items():
        if names_cluster:
            names = sorted({result.cluster for result in members})
            noun = noun_for(len(names), "cluster")
            reason = f"{noun} {listed(names)}: {reason}"
        labelled.append((reason, members))

    return sorted(labelled, key=lambda item: (-len(item[1]), item[0]))
