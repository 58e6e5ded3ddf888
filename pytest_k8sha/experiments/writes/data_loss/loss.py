"""Data loss: compares the ledger with the records that a store holds after a recovery."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from itertools import takewhile
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge

CONFIDENCE = "95 %"


@dataclass(frozen=True)
class Reading:
    """An earlier read of the store, started at ``began`` seconds on the monotonic clock."""

    began: float
    records: tuple[Record, ...]


@dataclass(repr=False)
class Loss:
    """The sequence numbers of the writes, by final state. All but ``ok`` and ``recovered`` are reasons to fail.

    ``lost``: acknowledged but missing. ``recovered``: stored, with an outcome unknown to the writer. ``unexpected``:
    stored but never attempted. ``contradicted``: stored although the store refused it. ``duplicate``: stored more than
    once. ``corrupt``: stored with other content; ``strangers`` counts records without a number. ``stale``: acknowledged
    before an earlier read began, missing from it, and stored now. ``holes``: lost although a later write from before
    the fault survived, which no point-in-time rollback explains.
    """

    acknowledged: int
    ok: list[int] = field(default_factory=list)
    lost: list[int] = field(default_factory=list)
    recovered: list[int] = field(default_factory=list)
    unexpected: list[int] = field(default_factory=list)
    contradicted: list[int] = field(default_factory=list)
    duplicate: list[int] = field(default_factory=list)
    corrupt: list[int] = field(default_factory=list)
    strangers: int = 0
    stale: list[int] = field(default_factory=list)
    holes: list[int] = field(default_factory=list)
    attempts: dict[int, Attempt] = field(default_factory=dict, repr=False)

    @property
    def clean(self) -> bool:
        """Whether the store holds every acknowledged write once and unaltered, and nothing else."""
        return not (self.lost or self.altered)

    @property
    def altered(self) -> bool:
        """Whether the store has anomalies that a loss of recent writes does not explain."""
        alterations = (
            self.unexpected,
            self.contradicted,
            self.duplicate,
            self.corrupt,
            self.stale,
            self.holes,
        )
        return any(alterations) or self.strangers > 0

    @property
    def bound(self) -> float | None:
        """The 95 % upper bound of the loss rate if none of n writes was lost: 3/n, the rule of three (Hanley and
        Lippman-Hand, JAMA 1983). None if writes were lost: then the observed rate applies."""
        if self.lost or self.corrupt:
            return None
        return 3 / max(3, self.acknowledged)

    def rpo(self, inject: Interval) -> Interval:
        """Returns how many seconds before the fault the recovered data end.

        ``inject`` spans the injection, on the monotonic clock. A write takes effect between being sent and being
        acknowledged, so the data end between the sending of the last write of the intact prefix and the acknowledgement
        of the first lost write. The interval therefore contains both the store's own recovery point and the usual
        metric: the time of the fault minus the last surviving acknowledgement. Lost writes that were acknowledged after
        the fault extend the window. ``hi`` is infinite if no write survived, since nothing then bounds the loss.
        """
        acknowledged = [
            a
            for a in self.attempts.values()
            if a.outcome is WriteOutcome.OK and a.settled is not None
        ]
        acknowledged.sort(key=lambda a: (a.settled or 0.0, a.seq))
        missing = {*self.lost, *self.corrupt}
        lost_at = [a.settled or 0.0 for a in acknowledged if a.seq in missing]
        intact_sent_at = [
            a.invoked for a in takewhile(lambda a: a.seq not in missing, acknowledged)
        ]

        # The loss ends with the fault, or with the last lost write if the store acknowledged that later.
        earliest_end = max([inject.lo, *lost_at])
        latest_end = max([inject.hi, *lost_at])
        lo = max(0.0, earliest_end - lost_at[0]) if lost_at else 0.0
        hi = max(0.0, latest_end - max(intact_sent_at)) if intact_sent_at else inf
        return Interval(min(lo, hi), hi)

    def __bool__(self) -> bool:
        # With a truth value, either `assert loss` or `assert not loss` would pass after a loss.
        if not self.clean:
            problem = f"a Loss that is not clean is neither true nor false: {self}"
            raise UsageError(problem, remedy="test `loss.clean`, or `loss is not None`")
        return True

    def __repr__(self) -> str:
        """pytest shows this for ``assert loss.clean, loss``."""
        return f"<{self}>"

    def __str__(self) -> str:
        names = (
            "lost",
            "recovered",
            "unexpected",
            "contradicted",
            "duplicate",
            "corrupt",
            "stale",
            "holes",
        )
        parts = [f"{len(getattr(self, name))} {name}" for name in names if getattr(self, name)]
        if self.strangers:
            parts.append(f"{self.strangers} from an unknown writer")
        if self.bound is not None:
            parts.insert(
                0, f"0 lost, so a loss rate of at most {self.bound:.2g} at {CONFIDENCE} confidence"
            )

        return f"of {self.acknowledged} acknowledged: " + ", ".join(parts)


def compare(
    path: Path,
    attempts: dict[int, Attempt],
    read: Iterable[Record],
    earlier: Sequence[Reading] = (),
    inject: Interval | None = None,
) -> Loss:
    """Classifies every attempt of the ledger and every stored record; see `Loss` for the categories.

    ``earlier`` are previous reads, used to find stale records. ``inject`` is when the fault began: later writes are no
    evidence of holes. Without it, all writes count as sent before the fault.

    Raises `Inconclusive` if nothing was acknowledged: no data is never a pass.
    """

    def with_outcome(outcome: WriteOutcome) -> set[int]:
        return {seq for seq, attempt in attempts.items() if attempt.outcome is outcome}

    acknowledged = with_outcome(WriteOutcome.OK)
    if not acknowledged:
        raise Inconclusive(
            f"no write of the ledger {path} was acknowledged ({len(attempts)} attempted), so none can be lost"
        )

    copies: Counter[int] = Counter()
    corrupt = set()
    strangers = 0
    for record in read:
        if record.seq is None:
            strangers += 1
            continue
        copies[record.seq] += 1
        attempt = attempts.get(record.seq)
        if attempt is not None and sha256(record.payload).hexdigest() != attempt.payload_hash:
            corrupt.add(record.seq)

    stored = set(copies)
    lost = acknowledged - stored
    survivors = acknowledged - lost - corrupt

    stale: set[int] = set()
    for reading in earlier:
        due = {seq for seq in survivors if (attempts[seq].settled or inf) < reading.began}
        stale |= due - {record.seq for record in reading.records}

    # A lost write is a hole if a surviving write began after it was acknowledged. With concurrent writers, sequence
    # numbers alone do not show which came first.
    end = inf if inject is None else inject.lo
    starts = [attempts[seq].invoked for seq in survivors if attempts[seq].invoked <= end]
    latest = max(starts, default=-inf)
    holes = [seq for seq in lost if (attempts[seq].settled or inf) <= latest]

    duplicates = [seq for seq, count in copies.items() if count > 1]
    return Loss(
        acknowledged=len(acknowledged),
        ok=sorted(survivors),
        lost=sorted(lost),
        recovered=sorted((stored & with_outcome(WriteOutcome.INFO)) - corrupt),
        unexpected=sorted(stored - set(attempts)),
        contradicted=sorted(stored & with_outcome(WriteOutcome.FAIL)),
        duplicate=sorted(duplicates),
        corrupt=sorted(corrupt),
        strangers=strangers,
        stale=sorted(stale),
        holes=sorted(holes),
        attempts=attempts,
    )


def unaltered(judge: Judge, loss: Loss) -> None:
    """Checks that the recovered data are unaltered. The amount of loss is recorded but not evaluated."""
    judge.measure("writes acknowledged", loss.acknowledged, "writes")
    judge.measure("writes lost", len(loss.lost), "writes")
    if loss.bound is not None:
        judge.measure(
            f"share of writes that may be lost ({CONFIDENCE})", loss.bound, "", 0.0, loss.bound
        )

    subject = Subject("what came back", ObjectRef.for_name("ledger"))
    remedy = "a rollback to an earlier state cannot explain this: compare the copies of the data"
    judge.that(
        not loss.altered, subject, seen=str(loss), remedy=remedy, name="ledger", code="data-altered"
    )
