"""The record as a file: one line for each fact, linked to the previous line by a hash.

    {"data": {…}, "hash": …, "kind": …, "prev": …, "seq": 0…, "time": …}

Each line is in the canonical form of RFC 8785, byte for byte; ``hash`` is the SHA-256 of that form without the member
``hash``; ``prev`` is the hash of the line before, 64 zeros for the first. Changing, removing or moving any byte is
detected. Truncating the file or rewriting the entire chain is detected by the head and the length, which the report
prints: keep them elsewhere and pass them to `verify`.

One process writes a record; a line is one write, so that a crash can only cut the last one short.
"""

from __future__ import annotations

import os
import threading
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.core import clock, commands, limits
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime import file_locks
from pytest_k8sha.core.safety import chain_order, record_line
from pytest_k8sha.core.safety.chain_order import GENESIS as GENESIS
from pytest_k8sha.core.safety.json_values import plain
from pytest_k8sha.core.safety.record_line import Line as Line  # noqa: TC001 - a name of this module too
from pytest_k8sha.core.safety.redact import Redactor

if TYPE_CHECKING:
    from types import TracebackType

DRILL_KINDS = ("drill.start", "drill.step", "drill.event", "drill.objective", "drill.end")
KINDS = (
    "run.start",
    "cluster",
    "result",
    "patches",
    "dependencies",
    "teardown",
    "note",
    "run.end",
    "index",
    *DRILL_KINDS,
)
"""The kinds of lines; the documentation of the record describes the data of each."""


@dataclass(frozen=True)
class Problem:
    """What is wrong with a record. ``line`` counts from 1, 0 means the file.

    ``kind`` is cut, format, chain, anchor or unlisted.
    """

    line: int
    kind: str
    message: str

    def __str__(self) -> str:
        if not self.line:
            return self.message
        return f"line {self.line}: {self.message}"


@dataclass
class RecordFile:
    """The content of a record. ``head`` is the hash of its last complete line, ``length`` the number of complete
    lines."""

    path: Path
    lines: list[Line] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)

    @property
    def head(self) -> str:
        return self.lines[-1]["hash"] if self.lines else GENESIS

    @property
    def length(self) -> int:
        return len(self.lines)

    @property
    def cut(self) -> bool:
        """Whether the last line is incomplete: the writer crashed, or is still writing."""
        return any(problem.kind == "cut" for problem in self.problems)

    @property
    def intact(self) -> bool:
        """Whether every complete line is unchanged. A truncated last line is not tampering; it sets `cut` and
        `crashed`."""
        return all(problem.kind == "cut" for problem in self.problems)

    @property
    def crashed(self) -> bool:
        """A run in it has no ``run.end``: it crashed, could not write all of its lines, or has not ended yet."""
        kinds = [line["kind"] for line in self.lines]
        return "run.end" not in kinds or kinds.count("run.end") != kinds.count("run.start")


@dataclass(frozen=True)
class Verification:
    """The result of `verify`. ``ok`` is false for any problem, including a truncated last line. A run without an end
    does not break the chain; it sets ``crashed``."""

    head: str
    length: int
    problems: tuple[Problem, ...]
    crashed: bool
    continued: bool = False
    """Whether each run without an end was a drill that a later run resumed or rolled back."""
    unknown_kinds: tuple[str, ...] = ()
    """Kinds of lines that a newer release wrote."""
    drill_version: int = 0
    """The highest format of a drill in the record."""

    @property
    def ok(self) -> bool:
        return not self.problems


class Record:
    """Appends to one record; usable from several threads of one process.

    ``run`` fills in ``run`` and ``owner`` of ``run.start`` where the caller gives none. ``redactor`` sees every text
    before it is written; one without known secrets is created if none is given. A file that exists is continued when
    its chain is intact. Raises `UsageError` when it is not, `EnvironmentFailure` when the file cannot be written.
    """

    def __init__(
        self, path: Path, run: Run | str | None = None, *, redactor: Redactor | None = None
    ) -> None:
        self.path = path
        self.redactor = redactor if redactor is not None else Redactor()
        self._run = run
        self._lock = threading.Lock()
        self.length = 0
        """The number of lines."""
        self.head = GENESIS
        """The hash of the last line, 64 zeros when there is none."""
        try:
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise EnvironmentFailure(
                f"the record cannot be opened: {error.strerror}", value=str(path)
            ) from error

        if not file_locks.claim(self._fd):
            os.close(self._fd)
            raise _busy(path)

        if os.fstat(self._fd).st_size:
            try:
                before = _continued(path)
            except BaseException:
                os.close(self._fd)
                raise
            self.length = before.length
            self.head = before.head

    def append(self, kind: str, data: Mapping[str, Any] | None = None) -> Line:
        """Writes one line and returns it as written. Raises `EnvironmentFailure` when the write fails."""
        if kind not in KINDS:
            raise UsageError("unknown kind of line", value=kind, allowed=KINDS)

        content = dict(data or {})
        if kind == "run.start" and self._run is not None:
            owner = {"owner": self._run.owner} if isinstance(self._run, Run) else {}
            content = {
                "run": self._run.id if isinstance(self._run, Run) else self._run,
                **owner,
                **content,
            }
        if kind == "drill.start":
            content["salt"] = salt()

        clean: dict[str, Any] = self.redactor.redact(plain(content))
        with self._lock:
            if self._fd < 0:
                raise EnvironmentFailure("the record is closed", value=str(self.path))

            line, text = new_line(self.length, self.head, kind, clean)
            self._write(text)
            if kind in {"run.start", "run.end"}:
                os.fsync(self._fd)

            self.length += 1
            self.head = line["hash"]
        return line

    def close(self) -> None:
        """Ends writing; may be called again."""
        with self._lock:
            if self._fd >= 0:
                os.close(self._fd)
                self._fd = -1

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        tb: TracebackType | None,
    ) -> None:
        self.close()

    def _write(self, text: bytes) -> None:
        """Appends one whole line. If that fails, removes the part that was written."""
        size = os.fstat(self._fd).st_size
        try:
            written = os.write(self._fd, text)
            problem = "" if written == len(text) else "only part of a line was written"
        except OSError as error:
            problem = error.strerror or str(error)

        if problem:
            # Not every file can be truncated; the reader detects a torn line.
            with suppress(OSError):
                os.ftruncate(self._fd, size)
            raise EnvironmentFailure(
                f"the record cannot be written: {problem}", value=str(self.path)
            )


def new_line(seq: int, prev: str, kind: str, data: dict[str, Any]) -> tuple[Line, bytes]:
    """Returns the line that follows the hash ``prev``, and its bytes."""
    line: Line = {
        "seq": seq,
        "time": clock.wall().isoformat(timespec="milliseconds"),
        "kind": kind,
        "data": data,
        "prev": prev,
        "hash": "",
    }
    text, line["hash"] = record_line.encode(line)
    return line, text


class Busy(UsageError):
    """Another run writes the record."""


def refuse_busy(path: Path) -> None:
    """Raises `Busy` while a run writes the record."""
    if not path.exists():
        return
    with path.open("rb") as file:
        if not file_locks.claim(file.fileno()):
            raise _busy(path)


def _busy(path: Path) -> Busy:
    first = next(iter(read(path).lines), None)
    run = f"run {first['data'].get('run')}" if first else "another run"
    return Busy(
        f"{run} is writing this record",
        value=str(path),
        remedy="wait until it ends, or choose another folder",
    )


def _continued(path: Path) -> RecordFile:
    """The record that is to be continued. Raises `UsageError` when it is damaged."""
    before = read(path)
    if before.problems:
        raise UsageError(
            f"the record cannot be continued: {before.problems[0]}",
            value=str(path),
            remedy="write to a new file; a report can combine both files",
        )
    return before


def salt() -> str:
    """A random value for a record. A copy without it cannot be used to guess withheld names from the head."""
    return os.urandom(16).hex()


def raw_lines(path: Path) -> Iterator[bytes]:
    """The lines of a record, unparsed. Raises `UsageError` when the file cannot be read or a line is too long."""
    try:
        # Many lines are longer than the default buffer.
        with path.open("rb", buffering=256 * 1024) as file:
            yield from limits.lines(file, path)
    except OSError as error:
        raise UsageError(f"the record cannot be read: {error.strerror}", value=str(path)) from error


@dataclass
class _Chain:
    """What is known about a record from the lines that were read so far."""

    head: str = GENESIS
    length: int = 0
    problems: list[Problem] = field(default_factory=list)


class Reader:
    """Reads a record line by line and checks its chain, without keeping the lines.

    ``lines`` can be iterated once, and raises as `read` does. The other attributes are final when it is exhausted.
    """

    def __init__(self, path: Path, *, canonical: bool = False) -> None:
        self.path = path
        self._chain = _Chain()

        # The generator must not refer to the reader. With such a cycle, a caller that needs only the first line would
        # leave the file open until the next garbage collection.
        self.lines = _scan(path, self._chain, canonical=canonical)

    @property
    def head(self) -> str:
        return self._chain.head

    @property
    def length(self) -> int:
        return self._chain.length

    @property
    def problems(self) -> list[Problem]:
        return self._chain.problems


def _scan(path: Path, chain: _Chain, *, canonical: bool) -> Iterator[Line]:
    """Yields the lines of a record, and updates ``chain``."""
    links = []
    incomplete_line = b""
    number = 0

    for number, text in enumerate(raw_lines(path), start=1):
        if not text.endswith(b"\n"):
            incomplete_line = text
            break

        raw = text[:-1]
        line = record_line.parse(raw)
        if line is None:
            chain.problems.append(Problem(number, "format", "not a line of a record"))
            if number - chain.length > limits.UNREADABLE_LINES:
                reason = f"not a record: more lines than the limit of {limits.UNREADABLE_LINES:,} cannot be read"
                raise limits.LimitExceeded(path, reason)
            continue

        damage = record_line.damage(raw, line)
        if damage:
            chain.problems.append(Problem(number, "chain", damage))
        elif canonical and not record_line.canonical(raw, line):
            chain.problems.append(
                Problem(number, "format", "not in the canonical form of RFC 8785")
            )
        else:
            links.append(chain_order.Link(number, line["seq"], line["prev"], line["hash"]))

        chain.head = line["hash"]
        chain.length += 1
        yield line

    # A run that has just started may have written only a part of its first line.
    starts_like_record = incomplete_line.startswith(b'{"data":'[: len(incomplete_line)])
    if not chain.length and (chain.problems or not starts_like_record):
        remedy = "give a record.jsonl, or upgrade pytest-k8sha if a newer release wrote it"
        raise UsageError("not a record: no line of it can be read", value=str(path), remedy=remedy)

    damaged = [problem.line for problem in chain.problems]
    chain.problems += [
        Problem(at, "chain", message) for at, message in chain_order.problems(links, damaged)
    ]
    if incomplete_line:
        chain.problems.append(
            Problem(number, "cut", "cut short; the run crashed or is still writing")
        )

    chain.problems.sort(key=lambda problem: problem.line)


def read(path: Path) -> RecordFile:
    """Reads a record and checks its chain. Problems are listed, not raised: a damaged record can still be reported.

    Raises `UsageError` when the file cannot be read or has no line of a record in it.
    """
    reader = Reader(path)
    lines = list(reader.lines)
    return RecordFile(path, lines, reader.problems)


def damage_warning(path: Path, problems: Sequence[object]) -> str:
    """The warning of a command that goes on with a damaged record. ``problems`` must not be empty."""
    return (
        f"warning: {path} is damaged, so results may be missing or wrong: {first_problems(problems)}"
        f" (details: {commands.command('k8sha verify {}', path)})"
    )


def first_problems(problems: Sequence[object]) -> str:
    """Names the first three problems of a record, and counts the others."""
    omitted = f"; and {len(problems) - 3:,} more" if problems[3:] else ""
    return "; ".join(map(str, problems[:3])) + omitted


def files(path: Path) -> list[Path]:
    """The record that a path names: itself, or the ``record*.jsonl`` of a folder. Raises `UsageError`."""
    if path.is_dir():
        records = sorted(path.glob("record*.jsonl"))
        if not records:
            raise UsageError("the folder holds no record*.jsonl", value=str(path))
        return records
    if not path.is_file():
        raise UsageError("there is no such record", value=str(path))
    return [path]


def verify(
    path: Path, expect_head: str | None = None, expect_length: int | None = None
) -> Verification:
    """Checks a record as an auditor would: the chain, the canonical form by RFC 8785, and the anchors if given.

    ``expect_head`` and ``expect_length`` were noted when the run ended; only they show that nothing was cut off the
    end or rewritten entirely. Raises `UsageError` when the file cannot be read or is not a record.
    """
    reader = Reader(path, canonical=True)
    head = None if expect_head is None else expect_head.strip().lower()
    kinds: Counter[str] = Counter()
    open_runs: list[str] = []  # the id of each one's drill, if it has one
    ended_drills = set()
    head_line = 0
    drill_version = 0
    running = False
    for line in reader.lines:
        kind = line["kind"]
        data = line["data"]
        kinds[kind] += 1
        if line["hash"] == head:
            head_line = reader.length
        if kind == "run.start":
            open_runs.append("")
            running = True
        elif kind == "run.end":
            del open_runs[-1:]
            running = False
        elif kind in DRILL_KINDS:
            # Names the drill of the current run, or opens a run if there is none.
            open_runs[-1:] = [str(data.get("drill"))]
            if kind == "drill.end":
                ended_drills.add(open_runs[-1])
            elif kind == "drill.start" and isinstance(data.get("version"), int):
                drill_version = max(drill_version, data["version"])

    problems = [*_anchor_problems(reader, head, expect_length, head_line), *reader.problems]
    crashed = not kinds["run.end"] or kinds["run.end"] != kinds["run.start"]
    continued = bool(open_runs) and not running and ended_drills.issuperset(open_runs)
    unknown = () if reader.problems else tuple(sorted(kinds.keys() - set(KINDS)))
    return Verification(
        reader.head, reader.length, tuple(problems), crashed, continued, unknown, drill_version
    )


def _anchor_problems(
    reader: Reader, head: str | None, length: int | None, head_line: int
) -> Iterator[Problem]:
    """Yields how the record differs from the expected head and length.

    ``head_line`` is the line that has the expected head, or 0.
    """
    if length is not None and length != reader.length:
        yield Problem(0, "anchor", f"the record has {reader.length} lines, expected {length}")
    if head is None or head == reader.head:
        return
    if any(problem.kind != "cut" for problem in reader.problems):
        cause = ""
    elif head_line:
        cause = f"; the lines after line {head_line} were added later"
    elif length is None or length > reader.length:
        cause = "; its end was cut off, or it is another record"
    else:
        cause = "; it was rewritten, or it is another record"

    yield Problem(0, "anchor", f"the head is {reader.head}, expected {head}{cause}")
