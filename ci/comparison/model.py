"""An input of the comparison, and what a version made of it."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

type Fact = tuple[str, str]
"""What an output speaks about, and what it says of that."""

type Reader = Callable[[str], list[Fact]]
"""Returns the facts in an output. Raises ValueError if the output is no result."""


@dataclass(frozen=True)
class RequestLog:
    """The file to which an API server appends its requests, as a pattern in the working folder."""

    pattern: str
    read: Reader


@dataclass(frozen=True)
class Step:
    """A shell command. Without a reader it only prepares later steps, and is not timed."""

    command: str
    read: Reader | None = None
    codes: tuple[int, ...] = (0,)
    """The exit codes with which the command has done its job."""
    log: RequestLog | None = None


@dataclass(frozen=True)
class Input:
    """Steps that run one after the other, in a new folder with these files."""

    name: str
    steps: Sequence[Step]
    files: Mapping[str, bytes] = field(default_factory=dict)

    def digest(self) -> str:
        """Identifies what is run. The readers are left out, since the cache has whole outputs."""
        commands = [(step.command, step.log and step.log.pattern) for step in self.steps]
        files = {name: hashlib.sha256(data).hexdigest() for name, data in self.files.items()}
        return hashlib.sha256(json.dumps([commands, files], sort_keys=True).encode()).hexdigest()


@dataclass(frozen=True)
class Skipped:
    name: str
    reason: str


@dataclass(frozen=True)
class Output:
    """What one step left."""

    code: int
    stdout: str
    stderr: str = ""
    requests: str = ""
    cpu_seconds: float = 0.0
    wall_seconds: float = 0.0
