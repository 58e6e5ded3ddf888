"""Checks the backups in an object store: age, size, history and protection."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from itertools import pairwise
from statistics import median
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP_STORAGE
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import DAY, format_hours
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.backups.buckets import (
    NO_OBJECT_LOCK,
    S3,
    Care,
    Item,
    Retention,
    opened,
)
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import check_age
from pytest_k8sha.extension import Cause, Inconclusive, check
from pytest_k8sha.systems.s3 import object_lock

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
    from pytest_k8sha.extension import Judge

MEDIAN_WINDOW = 10
"""The number of consecutive backups from which a median size is computed."""
_UNFINISHED = (".partial", ".part", ".filepart", ".tmp", ".temp", ".incomplete", ".inprogress")
"""The endings of files that are still being written, or whose transfer was interrupted."""


@dataclass
class StoredBackups:
    """The backups in one store, and what the checks need to know about that store."""

    plan: ObjectStorePlan
    items: list[Item]
    """The objects that match the plan's pattern and are not temporary files, oldest first."""
    now: Interval
    """The time on the store's clock."""
    skew: Interval
    """That time minus this machine's."""
    care: Care | None
    """The protection settings. None if the store could not be read."""
    problem: str = ""
    """Why the store could not be read."""
    newest_lock: Retention | str | None = None
    """The lock of the newest backup, or why it is unknown. None unless the plan requires a lock and the bucket supports
    it."""

    @property
    def usual(self) -> float | None:
        """The usual size, in bytes, of the backups before the newest; None if there are none.

        This is the largest median of any window, because after a week of failed dumps the recent ones are all small.
        Windows with a gap are ignored, because full backups may be retained longer than incremental ones.
        """
        before = self.items[:-1]
        if not before:
            return None

        count = max(1, len(before) - MEDIAN_WINDOW + 1)
        windows = [before[start : start + MEDIAN_WINDOW] for start in range(count)]
        gapless = [window for window in windows if self._is_gapless(window)]

        medians = []
        for window in gapless or windows[-1:]:
            medians.append(median(item.size for item in window))
        return max(medians)

    def _is_gapless(self, window: Iterable[Item]) -> bool:
        gaps = (later.modified - earlier.modified for earlier, later in pairwise(window))
        return all(gap <= self.longest for gap in gaps)

    @property
    def longest(self) -> float:
        """The longest interval between two backups, in seconds, that does not count as a gap."""
        return 2 * self.plan.max_age


def look(plans: Iterable[ObjectStorePlan]) -> list[StoredBackups]:
    """Reads every store of the plan. Raises `NotEvaluated` if it names none."""
    stores = []
    for plan in plans:
        try:
            stores.append(_read_store(plan))
        except Inconclusive as error:
            stores.append(StoredBackups(plan, [], Interval(0, 0), Interval(0, 0), None, str(error)))

    if not stores:
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            "no restore plan names an object store",
            remedy="objectStores: [{name: …, bucket: …}]",
        )
    return stores


def _read_store(plan: ObjectStorePlan) -> StoredBackups:
    """Lists the backups of one store, and reads its clock and its protection. Raises `Inconclusive`."""
    bucket = opened(plan)
    items = []
    for item in bucket.items():
        name = item.key.rpartition("/")[2]
        # A key that ends with a slash is a folder placeholder that a web console created.
        if name and fnmatchcase(name, plan.file) and not _is_unfinished(name, plan):
            items.append(item)
    items.sort(key=lambda item: (item.modified, item.key))

    # The store read its clock at some time between our two readings.
    before = clock.epoch()
    now = bucket.clock()
    skew = Interval(now.lo - clock.epoch(), now.hi - before)

    care = bucket.care()
    supports_locks = care.said.get("locked") != NO_OBJECT_LOCK
    lock = None
    if plan.locked and items and isinstance(bucket, S3) and supports_locks:
        lock = _lock_of(bucket, items[-1])
    return StoredBackups(plan, items, now, skew, care, newest_lock=lock)


def _is_unfinished(name: str, plan: ObjectStorePlan) -> bool:
    """Whether a file has a temporary name, for which the plan's pattern does not ask."""
    return name.lower().endswith(_UNFINISHED) and not plan.file.lower().endswith(_UNFINISHED)


def _lock_of(bucket: S3, item: Item) -> Retention | str:
    """Returns the lock of an object, or why it cannot be read."""
    try:
        return bucket.retention(item.key)
    except Inconclusive as error:
        return str(error)


@check(
    "RST-OBJ-001",
    "The newest backup in each store is recent enough",
    severity="critical",
    impact="observe",
    why="A backup job that stopped reports nothing; only the store shows it.",
    remedy="Read the log of the backup job and restart it, then set an alert on missing backups.",
    controls=BACKUP_STORAGE,
    causes=[Cause("stored-backup-too-old", "loss", "{object} {has|have} no recent backup")],
    tags=["backup"],
)
def check_backup_age(object_stores: list[StoredBackups], judge: Judge) -> None:
    """The age is measured by the store's own clock. If the clock skew between the store and this
    machine exceeds the maximum age, the result is inconclusive. A file that ends in `.partial`,
    `.part`, `.filepart`, `.tmp`, `.temp`, `.incomplete` or `.inprogress` is not a backup, unless
    the pattern `file` has that ending.

    A store that cannot be read never passes.
    """
    judge.table("object stores", [_row(store) for store in object_stores])
    judge = about(judge, None)
    for store in _readable(judge, object_stores):
        plan = store.plan
        judge.measure(
            f"{plan.name}: clock of the store less ours",
            store.skew.hi,
            "s",
            store.skew.lo,
            store.skew.hi,
        )
        if not store.items:
            remedy = "check whether the backup job runs, and where it writes"
            judge.failed(plan.name, seen="it holds no backup", remedy=remedy, code="no-backup")
        elif store.skew.min_magnitude > plan.max_age:
            problem = (
                f"the clocks are {store.skew.min_magnitude:.0f} s apart, more than the objective"
            )
            judge.inconclusive(plan.name, f"{problem}: the age cannot be determined")
        else:
            newest = store.items[-1]
            remedy = "find out why the backup job stopped"
            subject = f"{plan.name}: age of {newest.key}"
            written = Interval.exactly(newest.modified)
            check_age(judge, subject, written, store.now, plan.max_age, remedy, name=plan.name)


@check(
    "RST-OBJ-002",
    "The newest backup in each store has the usual size",
    severity="high",
    impact="observe",
    why="A dump that failed half-way leaves a file with the right name and nothing in it.",
    remedy="Inspect the newest backup, and make the job fail when its backup command fails.",
    controls=BACKUP_STORAGE,
    causes=[
        Cause(
            "stored-backup-too-small",
            "loss",
            "The newest backup in {object} is missing or too small",
        )
    ],
)
def check_size(object_stores: list[StoredBackups], judge: Judge) -> None:
    """The size is compared with the minimum in the plan and with the usual size, which is the
    largest median of any ten consecutive earlier backups. Series with a gap are left out, because
    full backups may be retained longer than incremental ones. With only one backup, the comparison
    with the usual size is skipped.
    """
    judge = about(judge, None)
    for store in _readable(judge, object_stores):
        if not store.items:
            judge.failed(store.plan.name, seen="it holds no backup", code="no-backup")
            continue

        newest = store.items[-1]
        plan = store.plan
        subject = f"{plan.name}: size of {newest.key}"
        is_large = newest.size >= plan.min_size
        sizes = f"{newest.size} bytes, the minimum is {plan.min_size}"
        remedy = "a failed job often leaves an empty file: inspect it; if it is not a backup, set a pattern (file)"
        judge.that(
            is_large, subject, seen=sizes, remedy=remedy, name=plan.name, code="backup-too-small"
        )
        if store.usual is None:
            judge.skipped(f"{plan.name}: trend", "there is one backup only")
            continue

        before = min(MEDIAN_WINDOW, len(store.items) - 1)
        is_usual = newest.size >= store.usual * plan.shrink
        sizes = f"{newest.size} bytes, against a median of {store.usual:.0f} over {before} earlier backups"
        remedy = "find out what is missing; if the data was deleted on purpose, allow that in the plan (shrink)"
        judge.that(
            is_usual,
            f"{plan.name}: trend",
            seen=sizes,
            remedy=remedy,
            name=plan.name,
            code="backup-shrank",
        )


@check(
    "RST-OBJ-003",
    "The backups in each store reach back far enough, without a gap",
    severity="medium",
    impact="observe",
    why="Damage that is noticed after two weeks needs a backup from three weeks ago.",
    remedy="Keep backups longer, and find out why some are missing.",
    controls=BACKUP_STORAGE,
    causes=[
        Cause(
            "stored-backups-have-gaps",
            "loss",
            "The backups in {object} have gaps or do not reach back far enough",
        )
    ],
)
def check_retention(object_stores: list[StoredBackups], judge: Judge) -> None:
    """The oldest backup must be as old as the retention period of the plan, less its maximum age.
    The longest gap is measured within that period, including the time since the newest backup. A
    store without a backup fails. A file below `min_size` does not count if it is empty or less than
    half as large as the newest.
    """
    judge = about(judge, None)
    for store in _readable(judge, object_stores):
        backups = _large_enough(store)
        too_small = len(store.items) - len(backups)
        note = f"; files that are too small to count (min_size): {too_small}" if too_small else ""
        small_remedy = (
            "find out why the backup job wrote files that are too small; " if too_small else ""
        )
        if not backups:
            judge.failed(store.plan.name, seen=f"it holds no backup{note}", code="no-backup")
            continue

        plan = store.plan
        since = store.now.lo - store.plan.retention
        oldest = backups[0].modified
        reach = (store.now.hi - oldest) / DAY
        reaches = oldest <= since + plan.max_age
        days = f"the oldest is {reach:.1f} days old, {plan.retention / DAY:g} days are required"
        remedy = "keep backups longer, or require a shorter history in the plan (retention)"
        judge.that(
            reaches,
            f"{plan.name}: reach",
            seen=days + note,
            remedy=small_remedy + remedy,
            name=plan.name,
            code="retention-too-short",
        )

        # The time since the newest backup is a gap too. Gaps that ended before the retention period do not count.
        moments = [*((item.modified, item.key) for item in backups), (store.now.hi, "now")]
        gap, ended_by = max(
            (end - start, name) for (start, _), (end, name) in pairwise(moments) if end >= since
        )
        subject = f"{plan.name}: gaps"
        days = f"the longest is {gap / DAY:.1f} days, before {ended_by}"
        remedy = "find out why the backup job did not run then"
        judge.that(
            gap <= store.longest,
            subject,
            seen=days + note,
            remedy=small_remedy + remedy,
            name=plan.name,
            code="backup-gap",
        )


def _large_enough(store: StoredBackups) -> list[Item]:
    """Returns the backups without the empty and nearly empty files that failed jobs leave."""
    if not store.items:
        return []

    # The plan's minimum is for the newest backup, and the data may have grown past it only recently.
    half_of_newest = max(1, store.items[-1].size // 2)
    minimum = min(store.plan.min_size, half_of_newest)
    return [item for item in store.items if item.size >= minimum]


@check(
    "RST-OBJ-004",
    "Each store encrypts, versions and locks its backups as the plan requires",
    severity="high",
    impact="observe",
    why="Ransomware attacks the backups first.",
    remedy="Enable default encryption, versioning and object lock for the bucket. Check first that the backup "
    "program supports them, because object lock cannot be turned off again.",
    controls=BACKUP_STORAGE,
    causes=[
        Cause(
            "stored-backups-unprotected",
            "loss",
            "The backups in {object} are not encrypted, versioned or locked as planned",
        )
    ],
)
def check_protection(object_stores: list[StoredBackups], judge: Judge) -> None:
    """With `locked: true`, the bucket's default retention and the newest backup's own must last for
    the whole retention period. Reading the latter needs `s3:GetObjectRetention`. A privileged user
    can bypass a lock in GOVERNANCE mode. The result says so, and `compliance_mode: true` makes it a
    failure.
    """
    judge = about(judge, None)
    for store in _readable(judge, object_stores):
        plan = store.plan
        care = store.care
        assert care is not None  # noqa: S101 - set where the store could be read
        requirements = {
            "encrypted": plan.encrypted,
            "versioned": plan.versioned,
            "locked": plan.locked,
        }
        newest_is_locked = isinstance(store.newest_lock, Retention) and store.newest_lock.mode
        for name, is_required in requirements.items():
            have = getattr(care, name)
            detail = care.said.get(name, "")
            subject = f"{plan.name}: {name}"
            if not is_required:
                judge.skipped(subject, f"the plan does not require it ({detail})")
            elif name == "locked" and not have and newest_is_locked:
                judge.skipped(
                    subject, "no default retention is known, but the newest backup has its own"
                )
            elif have is None:
                judge.inconclusive(subject, detail)
            elif have and name == "locked" and care.held < plan.retention:
                observation = f"{detail}, the plan keeps backups for {plan.retention / DAY:g} days"
                remedy = "lock new objects for as long as they are kept"
                judge.failed(
                    subject, seen=observation, remedy=remedy, name=plan.name, code="lock-too-short"
                )
            else:
                remedy = "enable it for the bucket; check first that the backup program supports it and can use the key"
                remedy += ", because object lock cannot be turned off again"
                judge.that(
                    have,
                    subject,
                    seen=detail,
                    remedy=remedy,
                    name=plan.name,
                    code=f"bucket-not:{name}",
                )

        if plan.locked:
            newest = store.items[-1] if store.items else None
            object_lock.judge_locks(judge, plan, care, newest, store.newest_lock)


def _row(store: StoredBackups) -> dict[str, str | int]:
    """Returns the row of one store in the table of backups."""
    items = store.items

    def age(item: Item) -> str:
        return format_hours(max(0.0, store.now.lo - item.modified))

    row: dict[str, str | int] = {
        "store": store.plan.name,
        "backups": len(items),
        "bytes": sum(item.size for item in items),
        "newest": "",
        "age": "",
        "reaches back": "",
        "of the usual size": "",
    }
    if items:
        row["newest"] = items[-1].key
        row["age"] = age(items[-1])
        row["reaches back"] = age(items[0])
    if store.usual:
        row["of the usual size"] = f"{items[-1].size / store.usual:.0%}"

    answers = {True: "yes", False: "no", None: "not known"}
    for name in ("encrypted", "versioned", "locked"):
        row[name] = answers[getattr(store.care, name, None)]
    row["problem"] = store.problem
    return row


def _readable(judge: Judge, stocks: Iterable[StoredBackups]) -> list[StoredBackups]:
    """Returns the stores that could be read, and reports each of the others as inconclusive."""
    readable = []
    for store in stocks:
        if store.problem:
            judge.inconclusive(store.plan.name, store.problem)
        else:
            readable.append(store)
    return readable


CHECKS = [check_backup_age, check_size, check_retention, check_protection]
