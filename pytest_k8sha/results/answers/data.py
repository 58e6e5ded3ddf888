"""Would the data come back? Only a real restore can answer yes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.models.backups.tools import NO_TOOL
from pytest_k8sha.results.answers.model import Basis, RunAnswer, ShortAnswer, not_known
from pytest_k8sha.results.answers.observations import RunObservations, undecided
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.recovery.entry import DataEntry, DataState

_RESTORES = (Tag.REAL_RESTORE, "RST-APP-", "RST-PGR-")
_BACKUPS = (Tag.BACKUP, "RST-JOB-")
_WITHOUT_ROW = {"inline-volume", "datastore-backup-unknown"}
_FACTS = {
    DataState.RESTORE_FAILED: "the last restore of {} failed",
    DataState.NO_BACKUP: "no backup was found for {}",
    DataState.IN_CLUSTER: "no copy of {} is outside the cluster",
    DataState.OVERDUE: "there is no recent backup of {}",
    DataState.EXCEEDS_RPO: "the last backup of {} is older than the RPO",
}
DEPENDS_ON = ("RST-", Tag.DATA_DIRECTORY, Tag.DATABASE_BACKUP, Tag.DATA_WITHOUT_CLAIM)


def candidates(observed: RunObservations) -> Iterator[RunAnswer]:
    """Yields answers, of which the first counts."""
    # Caches and unused claims commonly have no backup on purpose, so they decide only if there is nothing else.
    important = [e for e in observed.data if not e.remark or e.state is DataState.RESTORE_FAILED]
    entries = important or observed.data

    yield from _failures(observed, entries)
    yield from undecided(observed.results_of(*_BACKUPS, *_RESTORES))

    for problem in observed.problems_of("RST-", Tag.DATABASE_BACKUP):
        if not problem.minor:
            yield observed.doubt_from(problem, "whether that prevents a restore")

    unknown = [entry for entry in entries if entry.state is DataState.UNKNOWN]
    if unknown:
        yield _from_rows(ShortAnswer.NOT_KNOWN, "the backup of {} is not confirmed", unknown)

    yield from _without_rows(observed)

    if entries:
        yield _with_backups(entries, len(observed.data) - len(entries))
    else:
        yield from _without_entries(observed)


def _failures(observed: RunObservations, entries: Sequence[DataEntry]) -> Iterator[RunAnswer]:
    uncovered = observed.problems_of(Tag.BACKUP_COVERAGE)
    is_accepted = bool(uncovered) and all(problem.accepted for problem in uncovered)
    for state, template in _FACTS.items():
        affected = [entry for entry in entries if entry.state is state]
        if not affected:
            continue

        answer = _from_rows(ShortAnswer.NO, template, affected)
        if state is DataState.RESTORE_FAILED:
            yield replace(answer, basis=Basis.RESTORED)
        else:
            yield replace(answer, is_accepted=is_accepted)

    for problem in observed.problems_of(*_RESTORES):
        yield replace(observed.from_problem(ShortAnswer.NO, problem), basis=Basis.RESTORED)
    for problem in observed.problems_of(*_BACKUPS):
        yield observed.from_problem(ShortAnswer.NO, problem)

    # Data outside any claim, such as in an emptyDir, has no row in the table.
    for problem in observed.problems_of("AVL-"):
        if problem.loses_data:
            yield observed.from_problem(ShortAnswer.NO, problem)


def _without_rows(observed: RunObservations) -> Iterator[RunAnswer]:
    """Yields "not known" for data that has no row in the table, and whose backup was not judged."""
    for result in observed.results_of(Tag.BACKUP_COVERAGE, Tag.DATASTORE_BACKUP):
        for finding in result.with_verdict(Verdict.NOT_EVALUATED):
            if finding.code in _WITHOUT_ROW:
                fact = f"the backup of {finding.subject} is not confirmed"
                yield not_known(fact, Basis.CONFIGURATION, quote=finding.seen)


def _with_backups(entries: Sequence[DataEntry], left_out: int) -> RunAnswer:
    unproved = [entry for entry in entries if not entry.is_proved]
    if unproved:
        fact = f"there are recent backups, but no restore of {_names(unproved)} is on record for the last year"
        return not_known(fact, Basis.CONFIGURATION)

    fact = f"the last restore of {_names(entries)} passed, and the backups are recent"
    if left_out:
        fact += f"; not counted: {plural(left_out, 'claim')} with replaceable or unused data"
    return RunAnswer(ShortAnswer.YES, fact, Basis.RESTORED)


def _without_entries(observed: RunObservations) -> Iterator[RunAnswer]:
    # The check is also not evaluated if a snapshot lacks the claims, so only their number counts.
    if observed.measured(Tag.BACKUP_COVERAGE, "claims") == 0:
        fact = "no PersistentVolumeClaim or database was found"
        yield RunAnswer(ShortAnswer.NOT_APPLICABLE, fact, Basis.CONFIGURATION)

    yield from observed.unless_evaluated("the backups were not checked", Tag.BACKUP_COVERAGE)

    # The record has no table of recovery points.
    yield not_known("no restore of the claims and databases is on record")


def _from_rows(short: ShortAnswer, template: str, entries: Sequence[DataEntry]) -> RunAnswer:
    """Returns an answer that names the rows, and quotes the first if that has a reason to add."""
    fact = template.format(_names(entries))
    first = entries[0]
    reason = first.point.reason
    if first.state is DataState.RESTORE_FAILED and first.restore:
        reason = first.restore.reason
    if reason in {"", NO_TOOL}:
        return RunAnswer(short, fact, Basis.CONFIGURATION)

    if _names(entries) != _names([first]):
        fact += f"; for {_names([first])}"
    return RunAnswer(short, fact, Basis.CONFIGURATION, quote=reason)


def _names(entries: Sequence[DataEntry]) -> str:
    """Names the workloads that own the data, since one can have many claims."""
    names = [entry.point.workload.rpartition(" ")[2] or entry.name for entry in entries]
    return listed(list(dict.fromkeys(names)), 2)
