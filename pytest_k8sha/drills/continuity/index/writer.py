"""Appends entries to the index of a store, while other processes and machines do the same."""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.safety import hash_chain, record_line
from pytest_k8sha.core.safety.json_values import plain
from pytest_k8sha.drills.continuity.index import entries
from pytest_k8sha.drills.continuity.index.entries import Head

if TYPE_CHECKING:
    from pytest_k8sha.results.store import Store

TIMEOUT = 120.0
"""Seconds for which an append competes with those of other runs."""
SETTLE = 1.0
"""In a store without conditional writes, the seconds within which the write of another run must have arrived."""

_README_KEY = f"{entries.FOLDER}/README.txt"
_README = b"""\
This folder is a hash chain that lists the nights and drills of this store.
Do not edit or delete its files: `k8sha evidence pack` reports that as an irregularity.
"""
_EMPTY = Head(head=hash_chain.GENESIS, length=0)


class IndexWriter:
    """Writes the index of a store. Each method raises `EnvironmentFailure` when the store fails.

    ``head`` is that after the last entry of this writer.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self.head: Head | None = None

    @cached_property
    def has_conditional_writes(self) -> bool:
        """Whether the store refuses to create an object twice. Some S3 services ignore the condition."""
        return not all(self._store.create(_README_KEY, _README) for _ in range(2))

    def append(self, entry: entries.Entry) -> Head:
        """Adds an entry, and returns the new head. Starts the index if the store has none."""
        if isinstance(entry, entries.RunStart) and self._has_lost_head():
            entry = entry.model_copy(update={"lost_head": True})

        deadline = clock.Deadline(TIMEOUT)
        while not deadline.passed:
            last = self._last()
            if not last.length:
                start = entries.IndexStart(earlier=self._stored_runs(), salt=hash_chain.salt())
                self._try_append(start, last)
                continue

            head = self._try_append(entry, last)
            if head:
                self.head = head
                self._store.put(entries.HEAD_KEY, head.model_dump_json().encode())
                return head

        raise EnvironmentFailure(
            f"no entry could be added to {self._store.location}/{entries.FOLDER} within {TIMEOUT:g} s",
            remedy="use a store that returns an object as soon as it is written",
        )

    def _has_lost_head(self) -> bool:
        """Whether ``head.json`` is missing, although a run has ended and so has written it."""
        if Head.parse(self._store.get(entries.HEAD_KEY)):
            return False

        numbers = entries.numbers_of(self._store.list_keys(entries.FOLDER))
        contents = (self._store.get(entries.entry_key(number)) or b"" for number in numbers)
        lines = (record_line.parse(content.removesuffix(b"\n")) for content in contents)
        has_end = any(line and line["kind"] == entries.RunEnd.line_kind for line in lines)

        # Again, because a concurrent first run may have started and ended meanwhile.
        return has_end and not Head.parse(self._store.get(entries.HEAD_KEY))

    def _try_append(self, entry: entries.Entry, last: Head) -> Head | None:
        """Writes the entry that follows ``last``. Returns None if another run was faster."""
        if not self.has_conditional_writes:
            # A slower run may still overwrite the last entry.
            clock.pause(SETTLE)
            if self._last() != last:
                return None

        data = plain(entry.model_dump(mode="json", exclude_none=True))
        line, content = hash_chain.new_line(last.length, last.head, entry.line_kind, data)
        key = entries.entry_key(last.length)
        is_created = self._store.create(key, content)
        if not self.has_conditional_writes:
            clock.pause(SETTLE)
            is_created = False

        # A request that was retried after a lost response is refused, although its first attempt succeeded.
        if is_created or self._store.get(key) == content:
            return Head(head=line["hash"], length=last.length + 1)
        return None

    def _last(self) -> Head:
        """Returns the current head. If the last entries were deleted, it is still theirs, so that the gap stays."""
        last = Head.parse(self._store.get(entries.HEAD_KEY)) or self._before_last_listed()
        while (content := self._store.get(entries.entry_key(last.length))) is not None:
            last = Head(head=_hash_of(content), length=last.length + 1)
        return last

    def _before_last_listed(self) -> Head:
        """Returns where to look for the last entry if ``head.json`` is missing. Only its length is valid."""
        numbers = entries.numbers_of(self._store.list_keys(entries.FOLDER))
        return _EMPTY.model_copy(update={"length": max(numbers, default=0)})

    def _stored_runs(self) -> tuple[str, ...]:
        folders = set()
        for key in [*self._store.list_keys(entries.NIGHTS), *self._store.list_keys(entries.DRILLS)]:
            parts = key.split("/")
            if len(parts) == 3 and parts[2].startswith("record"):
                folders.add(f"{parts[0]}/{parts[1]}")
        return tuple(sorted(folders))


def _hash_of(content: bytes) -> str:
    """Returns the hash of an entry. A damaged one gets that of its bytes, so that it stops no later run."""
    raw = content.removesuffix(b"\n")
    line = record_line.parse(raw)
    if line is None or record_line.damage(raw, line):
        return sha256(content).hexdigest()
    return line["hash"]
