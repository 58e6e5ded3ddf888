"""Files that commits b78736c and 04b5516 wrote for one unchanged cluster, and a way to reword current findings.

The cluster had `fixtures/workloads/handbook.yaml`, the tenants acme and globex from `fixtures/tenants/handbook`, and
`stored/upgrade/objects.yaml`. The records were reduced to their failed findings and chained again. `k8sha nightly` and
`k8sha accept` of 04b5516 wrote the baseline and the exceptions; the latter accept every finding.
"""

from __future__ import annotations

import gzip
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.results.model import Result

UPGRADE = Path(__file__).parent / "stored" / "upgrade"


def unpack(name: str, folder: Path, source: Path = UPGRADE) -> Path:
    path = folder / name
    path.write_bytes(gzip.decompress((source / f"{name}.gz").read_bytes()))
    return path


def reword(results: Iterable[Result]) -> None:
    """Replaces every title, rule and message, and every subject that is more than the object's name."""
    for result in results:
        result.title = "another title"
        result.findings = tuple(
            replace(
                f,
                subject="another subject" if f.name else f.subject,
                seen="other words",
                rule="",
                cause="",
            )
            for f in result.findings
        )
