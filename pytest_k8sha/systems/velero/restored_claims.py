"""Records the claims of a trial restore for the table of recovery points."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.backups import real_restores
from pytest_k8sha.extension import (
    Judge,
    ObjectRef,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding
    from pytest_k8sha.systems.velero.archive import Stored


def results(
    files: Sequence[Finding], outcome: Sequence[Finding], mapping: Mapping[str, str]
) -> Iterator[tuple[ObjectRef, Verdict, str]]:
    """Yields each original claim whose ``files`` were compared, with a verdict and its reason. Equal files are not
    enough: the application must also have started on them."""
    originals = {scratch: name for name, scratch in mapping.items()}
    unmet = {}
    for finding in outcome:
        if finding.object and (finding.is_failed or finding.is_inconclusive):
            unmet[finding.object.namespace] = f"{finding.subject}: {finding.seen}"

    for finding in files:
        if finding.object is None or finding.verdict is Verdict.NOT_EVALUATED:
            continue

        scratch = finding.object.namespace
        claim = ObjectRef("PersistentVolumeClaim", finding.object.name, originals[scratch], "v1")
        if finding.is_passed and scratch in unmet:
            yield claim, Verdict.INCONCLUSIVE, unmet[scratch]
        else:
            yield claim, finding.verdict, finding.seen


def record(
    judge: Judge,
    cluster_name: str,
    stored: Stored,
    claims: Iterable[tuple[ObjectRef, Verdict, str]],
    duration: float,
) -> None:
    """Records the `results` of a restore of ``stored``, which is a backup of the named cluster."""
    entries = [
        real_restores.RealRestore(
            cluster=cluster_name,
            data=claim,
            verdict=verdict,
            method="Velero",
            backup=stored.name,
            reason="" if verdict is Verdict.PASSED else reason,
            recovered_to=stored.moment("startTimestamp"),
            duration=duration,
        )
        for claim, verdict, reason in claims
    ]
    real_restores.record(judge, entries)
