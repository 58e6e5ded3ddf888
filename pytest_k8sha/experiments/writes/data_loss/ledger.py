"""The write ledger: every write is on the disk before it is sent, so that afterwards a loss can be proved.

A ledger is a JSON Lines file of one writer. Its first line names the writer, then come the attempts:

    {"op": "ledger", "writer": …, "boot": …}
    {"op": "invoke", "seq": 1, "hash": …, "prev": …, "at": …}      fsynced before the write is sent
    {"op": "ok" | "fail" | "info", "seq": 1, "at": …}              acknowledged, refused, or unknown

Times are seconds on this machine's monotonic clock. An attempt without an outcome, as a killed writer leaves it, is
*info*: it may have happened. The vocabulary and the set arithmetic are those of Jepsen's ``set-full`` checker.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.safety.jsonl import Lines
from pytest_k8sha.experiments.probes import sample
from pytest_k8sha.experiments.writes.data_loss.loss import Loss, Reading, compare
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.interval import Interval

FIRST = "0" * 64
"""The previous hash of a writer's first payload."""


class Ledger:
    """Records each attempt of one writer in the file ``path``, to find the acknowledged writes that a store loses.
    Usable from several threads.

    For example::

        ledger = Ledger.open(tmp_path / "ledger.jsonl")
        with ledger.write() as attempt:
            attempt.outcome = store.write(attempt.seq, attempt.payload)
        ledger.close()

        loss = ledger.compare(store.read())
        assert loss.clean, loss
    """

    def __init__(
        self,
        path: Path,
        writer: str,
        attempts: Iterable[Attempt],
        *,
        boot: str,
        lines: Lines | None = None,
    ) -> None:
        """Without ``lines`` the ledger is read-only."""
        self.path = path
        self.writer = writer
        self.boot = boot
        """The boot id that the times are relative to. Times from two boots cannot be compared."""
        self.attempts = {attempt.seq: attempt for attempt in attempts}
        self._lines = lines
        self._lock = threading.Lock()

        # Each payload contains the hash of the one before it. An existing ledger continues its chain.
        last = max(self.attempts.values(), key=lambda attempt: attempt.seq, default=None)
        self._next_seq = last.seq + 1 if last else 1
        self._last_hash = last.payload_hash if last else FIRST

    @classmethod
    def open(cls, path: Path, writer: str = "") -> Ledger:
        """Creates or continues a ledger. ``writer`` is part of each payload, and defaults to a nonce.

        Raises `UsageError` if the file is not a ledger or belongs to another writer, and `EnvironmentFailure` if it
        cannot be written.
        """
        head, attempts = _read(path)
        if head and writer and head["writer"] != writer:
            raise UsageError(
                f"{path} is the ledger of another writer", value=head["writer"], allowed=[writer]
            )

        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            lines = Lines(path)
        except OSError as error:
            raise _unwritable(path, error) from error

        boot_id = _boot()
        if not head:
            head = {"op": "ledger", "writer": writer or nonce("writer"), "boot": boot_id}
            ledger = cls(path, head["writer"], [], boot=boot_id, lines=lines)
            ledger._append(head, durable=True)
            return ledger

        if head["boot"] != boot_id:
            lines.close()
            problem = f"{path} was created before this machine last booted, so its times are no longer valid"
            raise UsageError(problem, remedy="create a new ledger")

        return cls(path, head["writer"], attempts, boot=boot_id, lines=lines)

    @contextmanager
    def write(self, body: str = "") -> Iterator[Attempt]:
        """Records one attempt, which is on disk when the block begins. Set its ``outcome`` inside the block.

        ``body`` pads the payload. If the block sets no outcome or raises, the outcome is *info*; the error propagates.
        The block is timed, so it should contain only the write.
        """
        attempt = self._invoke(body)
        try:
            yield attempt
        except BaseException:
            attempt.outcome = WriteOutcome.INFO
            raise
        finally:
            attempt.settled = clock.now()
            with self._lock:
                self._append(
                    {"op": str(attempt.outcome), "seq": attempt.seq, "at": attempt.settled},
                    durable=False,
                )

    def acknowledged(self) -> list[Attempt]:
        """Returns the attempts that the store has acknowledged so far."""
        return [
            attempt
            for attempt in list(self.attempts.values())
            if attempt.outcome is WriteOutcome.OK
        ]

    def samples(self) -> list[sample.Sample]:
        """Returns the completed attempts as samples. A missing response or a refusal is a failure."""
        ok = sample.RequestOutcome.OK
        error = sample.RequestOutcome.ERROR
        return [
            sample.Sample(
                a.seq,
                a.invoked,
                a.invoked,
                a.settled,
                ok if a.outcome is WriteOutcome.OK else error,
            )
            for a in list(self.attempts.values())
            if a.settled is not None
        ]

    def with_outcomes_of(self, known: Container[int]) -> Ledger:
        """Returns a read-only copy in which only the attempts with these sequence numbers have a known outcome. Use it
        to compare a ledger that is still being written: a read may miss writes that were acknowledged meanwhile."""
        attempts = [
            a if a.seq in known else replace(a, outcome=WriteOutcome.INFO)
            for a in list(self.attempts.values())
        ]
        return Ledger(self.path, self.writer, attempts, boot=self.boot)

    def compare(
        self,
        read: Iterable[Record],
        earlier: Sequence[Reading] = (),
        *,
        inject: Interval | None = None,
    ) -> Loss:
        """Compares the ledger with the records read after a recovery (see `experiments.writes.data_loss.loss`).

        Raises `Inconclusive` if no write was acknowledged, since nothing could be lost.
        """
        return compare(self.path, dict(self.attempts), read, earlier, inject)

    def close(self) -> None:
        with self._lock:
            if self._lines:
                self._lines.close()

    def _invoke(self, body: str) -> Attempt:
        """Creates the next attempt with its payload, and syncs it to disk."""
        with self._lock:
            seq = self._next_seq
            previous = self._last_hash
            content = {"writer": self.writer, "seq": seq, "prev": previous, "body": body}
            payload = json.dumps(content, sort_keys=True, separators=(",", ":")).encode()
            digest = sha256(payload).hexdigest()
            attempt = Attempt(seq, digest, previous, clock.now(), payload=payload)
            line = {
                "op": "invoke",
                "seq": seq,
                "hash": digest,
                "prev": previous,
                "at": attempt.invoked,
            }
            self._append(line, durable=True)
            self._next_seq = seq + 1
            self._last_hash = digest
            self.attempts[seq] = attempt
        return attempt

    def _append(self, line: dict[str, Any], *, durable: bool) -> None:
        if self._lines is None:
            raise UsageError(f"the ledger {self.path} is read-only")
        # Outcomes are not ``durable``: one lost in a power failure leaves the attempt as *info*, and the next invoke
        # syncs it. An attempt that is not on disk must never reach a store.
        try:
            self._lines.add([line], durable=durable)
        except OSError as error:
            raise _unwritable(self.path, error) from error


def _read(path: Path) -> tuple[dict[str, Any] | None, list[Attempt]]:
    """Returns a ledger's header and attempts; ``(None, [])`` if there is no file. Skips a line truncated by a crash."""
    try:
        lines = path.read_bytes().split(b"\n")
    except FileNotFoundError:
        return None, []
    except OSError as error:
        raise UsageError(f"the ledger {path} cannot be read ({error.strerror})") from error

    head: dict[str, Any] | None = None
    attempts: dict[int, Attempt] = {}
    for number, raw in enumerate(lines, 1):
        try:
            line = json.loads(raw)
        except ValueError:
            continue

        try:
            match line["op"]:
                case "ledger":
                    head = {"writer": str(line["writer"]), "boot": str(line["boot"])}
                case "invoke":
                    attempts[line["seq"]] = Attempt(
                        line["seq"], line["hash"], line["prev"], float(line["at"])
                    )
                case "ok" | "fail" | "info" as word:
                    attempt = attempts[line["seq"]]
                    attempt.outcome, attempt.settled = WriteOutcome(word), float(line["at"])
                case _:
                    raise KeyError(line["op"])
        except (KeyError, TypeError, ValueError) as error:
            raise UsageError(
                f"{path}:{number}: this is not a valid ledger line", value=str(line)[:200]
            ) from error

    if head is None and any(lines):
        raise UsageError(f"{path} is not a ledger: its first line names no writer")

    return head, list(attempts.values())


def _boot() -> str:
    """Returns the boot id, which identifies the origin of the monotonic clock; empty if the system has none."""
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""


def _unwritable(path: Path, error: OSError) -> EnvironmentFailure:
    problem = f"the ledger {path} cannot be written ({error.strerror}), so nothing may be sent"
    return EnvironmentFailure(problem, remedy="free disk space, or use another folder")
