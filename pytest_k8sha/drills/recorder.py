"""Writes the record of a running drill, and keeps the same facts in memory for the verdict and the live view."""

from __future__ import annotations

import platform
import threading
from collections.abc import Callable
from datetime import datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import Any

from pytest_k8sha import __version__
from pytest_k8sha.core import clock, files
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import Run, Verdict, nonce
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.continuity.drill_record import (
    Attachment,
    DrillResult,
    End,
    Entry,
    Event,
    EventKind,
)
from pytest_k8sha.drills.continuity.index.entries import RECORD_FIELD

ATTACHMENTS = {
    "drill.yaml": "the drill file",
    "samples.jsonl": "every request of the probe and the ledger",
}


class Recorder:
    """Writes the record. A failed write does not raise, so that faults are still undone. It sets ``failure``, which
    aborts the drill, and no later line is written."""

    def __init__(
        self,
        result: DrillResult,
        out: Path,
        run: Run,
        progress: Callable[[str], None],
        *,
        index_head: dict[str, Any] | None = None,
    ) -> None:
        self.index_head = index_head
        """The head of the index after the drill's last entry."""
        self.result = result
        self.out = out
        self._run = run
        self._progress = progress
        self.failure = ""
        self._redactor = Redactor()
        self._secrets = set[str]()
        self._lock = threading.RLock()
        self._start_date = clock.wall()
        self._start_time = clock.now()
        # A loss of power can cut the last line short, and such a file cannot be continued.
        name = (
            f"{nonce('record')}.jsonl"
            if any(record.problems for record in result.records)
            else "record.jsonl"
        )
        self._record = hash_chain.Record(out / name, run, redactor=self._redactor)
        versions = {"tool_version": __version__, "python": platform.python_version()}
        start: dict[str, Any] = {**versions, "clusters": result.plan.clusters}
        if index_head:
            start[RECORD_FIELD] = index_head
        self.append("run.start", start)

    @property
    def redactor(self) -> Redactor:
        """The redactor, updated with all secrets of the run so far."""
        with self._lock:
            for secret in self._run.secrets - self._secrets:
                self._redactor.add(secret)
                self._secrets.add(secret)
        return self._redactor

    def append(self, kind: str, data: dict[str, Any]) -> None:
        """Appends a line to the record, unless an earlier write has failed."""
        with self._lock:
            try:
                if not self.failure:
                    self._record.redactor = self.redactor
                    self._record.append(kind, data)
            except EnvironmentFailure as error:
                self.failure = str(error)

    def write(self, entry: Entry) -> None:
        """Adds an entry to the result in memory and to the record."""
        with self._lock:
            self.result.add(entry, clock.wall())
            self.append(entry.line_kind, drill_record.line_data(self.result.id, entry))

    def event(
        self,
        kind: EventKind,
        text: str,
        *,
        step: str = "",
        fault: str = "",
        at: float | None = None,
        after_removal: bool | None = None,
    ) -> None:
        """Records an event. ``at`` is on the monotonic clock, and defaults to now."""
        time = self.wall(at)
        event = Event(
            kind=kind, time=time, text=text, step=step, fault=fault, after_removal=after_removal
        )
        self.write(event)

        # Some events are derived from the samples after the last step, long after they happened.
        age = 0.0 if at is None else clock.now() - at
        when = f" ({age:.1f} s ago)" if age >= 1 else ""
        self.say(f"{kind}{when}: {text}")

    def wall(self, at: float | None = None) -> datetime:
        """Converts a monotonic time to a date, so that changes to the system clock do not reorder the timeline."""
        moment = clock.now() if at is None else at
        return self._start_date + timedelta(seconds=moment - self._start_time)

    def say(self, text: str) -> None:
        """Shows a line of progress, with secrets redacted."""
        self._progress(self.redactor.text(text))

    def attach(self, name: str, content: str | bytes) -> None:
        """Writes a file next to the record."""
        try:
            files.write(self.out / name, content)
        except OSError as error:
            self.failure = self.failure or f"{self.out / name} cannot be written: {error.strerror}"

    def end(self, end: End) -> None:
        """Records the drill's result, with the digest of each attached file."""
        files = {
            name: (self.out / name).read_bytes()
            for name in ATTACHMENTS
            if (self.out / name).exists()
        }
        attachments = tuple(
            Attachment(
                path=name,
                sha256=sha256(content).hexdigest(),
                size=len(content),
                description=ATTACHMENTS[name],
            )
            for name, content in files.items()
        )
        self.write(end.model_copy(update={"attachments": attachments}))

    def close(self) -> None:
        """Closes the record. Raises `EnvironmentFailure` when it is incomplete."""
        status = int(self.result.verdict is not Verdict.PASSED)
        duration = round(clock.now() - self._start_time, 3)
        self.append("run.end", {"exitstatus": status, "duration": duration})
        self._record.close()
        if self.failure:
            remedy = "free space on the disk; `k8sha recover` then closes the record"
            raise EnvironmentFailure(
                f"the drill was stopped, and has no verdict: {self.failure}", remedy=remedy
            )
