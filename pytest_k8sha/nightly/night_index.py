"""Lists a night in the index of its store."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from pytest_k8sha import results as reports
from pytest_k8sha.core.errors import EnvironmentFailure, describe
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.limits import LimitExceeded
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.drills.continuity import cluster_facts
from pytest_k8sha.drills.continuity.index import entries
from pytest_k8sha.drills.continuity.index.writer import IndexWriter
from pytest_k8sha.nightly.night import SARIF
from pytest_k8sha.results.exceptions import apply
from pytest_k8sha.results.findings import offenders

if TYPE_CHECKING:
    from pytest_k8sha.nightly.night import Night
    from pytest_k8sha.nightly.outcome import NightOutcome
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.store import Store


class NightIndex:
    """Writes the entries of one night. A failure is added to ``errors``, so that the clusters are still checked."""

    def __init__(self, night: Night) -> None:
        self._night = night
        self._folder = f"{entries.NIGHTS}/{night.name}"
        self._writer = IndexWriter(night.store)
        self.errors: list[str] = []
        self.warning = ""

    @property
    def head(self) -> dict[str, Any] | None:
        """The head after the last entry of this process, as JSON data. None if it wrote none."""
        return self._writer.head.model_dump() if self._writer.head else None

    def start(
        self, shard: str = "", selected: Sequence[str] = (), skipped: Sequence[str] = ()
    ) -> Night:
        """Lists the start of this process, and returns the night whose records name that entry."""
        night = self._night
        masked = Redactor().text
        entry = entries.RunStart(
            folder=self._folder,
            name=night.name,
            clusters=tuple(night.clusters),
            shard=shard,
            selected=tuple(map(masked, selected)),
            skipped=tuple(skipped),
        )
        with self._collected():
            self._writer.append(entry)
            if not self._writer.has_conditional_writes:
                self.warning = (
                    f"warning: {night.store.location} has no conditional writes, so runs that start at the same "
                    "time can lose an entry of its index; an evidence pack would report that as an irregularity"
                )
        return replace(night, index_entry=self.head)

    def end(self, outcome: NightOutcome, all_checks: Collection[str]) -> None:
        """Lists the records, the clusters and the exceptions. ``all_checks`` are the ids that a full night runs."""
        model = outcome.model
        # The stored records are complete, also if the reports are filtered.
        if model.selection:
            model = reports.load(digest.path for digest in model.digests)
            apply(model, outcome.rules)

        records = [
            entries.RecordEntry(file=digest.path.name, head=digest.head, length=digest.length)
            for digest in model.digests
        ]
        clusters = [_cluster(model, name, all_checks) for name in outcome.models]
        with self._collected():
            sarif = self._night.store.get(self._night.key(SARIF))
            entry = entries.RunEnd(
                folder=self._folder,
                records=tuple(records),
                clusters=tuple(clusters),
                exceptions=tuple(_exceptions(model)),
                sarif_sha256=sha256(sarif).hexdigest() if sarif else "",
            )
            self._writer.append(entry)

    def note_deletion(self, folders: Sequence[str], keep: int) -> None:
        """Lists the folders that retention has deleted."""
        with self._collected():
            self._writer.append(entries.Retention(folders=tuple(folders), keep=keep))

    @contextmanager
    def _collected(self) -> Iterator[None]:
        try:
            yield
        except (EnvironmentFailure, LimitExceeded, OSError) as error:
            # The first error has the cause. Later ones repeat it for other keys.
            if not self.errors:
                self.errors.append(
                    "the index of the store was not updated, so an evidence pack will report this night as an "
                    f"irregularity: {describe(error)}"
                )


def copy_index(store: Store, target: Store) -> bool:
    """Copies the index of a store, and returns whether it has an entry. Raises `EnvironmentFailure`."""
    # First, so that a run that appends meanwhile cannot make the copy look shortened.
    head = store.get(entries.HEAD_KEY)
    if head is not None:
        target.put(entries.HEAD_KEY, head)

    numbers = entries.numbers_of(store.list_keys(entries.FOLDER))
    for key in map(entries.entry_key, numbers):
        target.put(key, store.get(key) or b"")
    return bool(numbers)


def _cluster(model: ReportModel, name: str, all_checks: Collection[str]) -> entries.ClusterEntry:
    """The results show which checks ran, because arguments for pytest can deselect checks too."""
    results = [*model.results, *model.absent]
    ran = {result.check for result in results if result.cluster in {name, ""}}
    facts = next((cluster.facts for cluster in model.clusters if cluster.name == name), {})

    # A cluster that was lost is reported as not checked.
    is_lost = any(cluster.name == name for cluster in model.missing)
    left_out = () if is_lost else tuple(sorted(set(all_checks) - ran))
    return cluster_facts.index_entry(name, facts, left_out)


def _exceptions(model: ReportModel) -> Iterator[entries.ExceptionEntry]:
    masked = Redactor().text
    accepted = grouped((found.accepted, found) for found in offenders(model) if found.accepted)
    for justification, findings in accepted.items():
        named = [
            entries.AcceptedFinding(id=found.id, name=_finding_name(found)) for found in findings
        ]
        yield entries.ExceptionEntry(justification=masked(justification), findings=tuple(named))


def _finding_name(finding: Offender) -> str:
    """Returns a name such as ``prod/Deployment shop/web (AVL-WRK-001)``."""
    return f"{finding.cluster or 'fleet'}/{finding.name or finding.check} ({finding.check})"
