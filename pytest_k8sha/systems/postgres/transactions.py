"""Finds a time by which a transaction had committed, from the traces that a server keeps anyway."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.extension import SqlRefused

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.stores import Sql

LONGEST_TRANSACTION = HOUR
"""A transaction is assumed to commit within this many seconds of its first write."""

WRAPAROUND = 1 << 32

_STATE = """SELECT txid_snapshot_xmax(txid_current_snapshot()), extract(epoch FROM now()),
current_setting('track_commit_timestamp')"""

_CHECKPOINT = """SELECT coalesce(nullif(oldest_active_xid::text, '0'), split_part(next_xid, ':', 2)),
extract(epoch FROM checkpoint_time) FROM pg_control_checkpoint() WHERE current_setting('wal_level') <> 'minimal'"""
"""All earlier transactions had ended when the last checkpoint began, and their rows are now in the files."""

_ANALYZED = """SELECT DISTINCT ON (relid) s.xmin, extract(epoch FROM greatest(last_analyze, last_autoanalyze))
FROM pg_stat_all_tables JOIN pg_statistic s ON starelid = relid
WHERE greatest(last_analyze, last_autoanalyze) IS NOT NULL ORDER BY relid, age(s.xmin) DESC"""
"""ANALYZE leaves both its transaction and its time."""

_FILE = """SELECT extract(epoch FROM (pg_stat_file(pg_relation_filepath({oid}))).modification)
WHERE (pg_stat_file(pg_relation_filepath({oid}) || '.1', true)).size IS NULL"""
"""When a table of one segment was last written."""


@dataclass
class Transactions:
    """``ended`` holds pairs of a transaction ID with its epoch, and a time by which all lower ones had ended."""

    next_id: int
    now: float
    has_timestamps: bool = False
    ended: list[tuple[int, float]] = field(default_factory=list)
    flushed: int = 0
    """The rows of all lower transaction IDs are in the files of their tables."""

    @classmethod
    def read(cls, sql: Sql) -> Transactions:
        """Uses what the session's user may read. Without a superuser, that is little."""
        [(next_id, now, timestamps)] = sql(_STATE)
        transactions = cls(int(next_id), float(now), timestamps == "on")
        with suppress(SqlRefused):
            for xid, time in sql(_CHECKPOINT):
                transactions.flushed = transactions.with_epoch(xid)
                transactions.ended.append((transactions.flushed, float(time) + 1))

        with suppress(SqlRefused):
            transactions.ended += [
                (transactions.with_epoch(xid), float(time) + LONGEST_TRANSACTION)
                for xid, time in sql(_ANALYZED)
            ]

        for catalog in ("pg_type", "pg_depend"):
            [(oid, newest)] = sql(
                f"SELECT '{catalog}'::regclass::oid, max(xmin::text::bigint) FROM {catalog}"  # noqa: S608
            )
            transactions.add_file(sql, int(oid), int(newest))
        return transactions

    def with_epoch(self, xid: str | int) -> int:
        """Returns the nearest full ID that ends in these 32 bits."""
        return (
            self.next_id
            + (int(xid) - self.next_id + WRAPAROUND // 2) % WRAPAROUND
            - WRAPAROUND // 2
        )

    def add_file(self, sql: Sql, table: int, newest: int) -> None:
        """Learns from a table's file: the newest transaction in it began before it was written. After a wraparound, the
        ID of a frozen row says nothing."""
        if self.next_id < WRAPAROUND and 0 < newest < self.flushed:
            with suppress(SqlRefused):
                times = sql(_FILE.format(oid=table))
                self.ended += [
                    (newest + 1, float(time) + 1 + LONGEST_TRANSACTION) for (time,) in times
                ]

    def committed_by(self, xid: str | int) -> float:
        """Returns a time by which the transaction and all earlier ones had ended. Without a trace, that is now."""
        full = self.with_epoch(xid)
        return min([self.now, *(time for bound, time in self.ended if full < bound)])

    def commit_times(self, sql: Sql, xids: Collection[str]) -> dict[str, float]:
        """Returns `committed_by` for each ID, or the exact time if ``track_commit_timestamp`` has recorded it."""
        times = {xid: self.committed_by(xid) for xid in xids}
        if self.has_timestamps and xids:
            array = ",".join(str(int(xid)) for xid in xids)
            query = f"SELECT x, extract(epoch FROM pg_xact_commit_timestamp(x)) FROM unnest('{{{array}}}'::xid[]) x"  # noqa: S608
            times |= {str(xid): float(time) for xid, time in sql(query) if time}
        return times
