"""Samples: the result of each request of a probe, and the file that the probe's process streams them to.

The file is JSON Lines. The first line is an object that describes the probe. Each further line is a list, one sample,
in order of completion. The last is an object whose ``end`` says why the probe stopped. A file without it is truncated:
the probe's process died, and what it would have observed is unknown.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Container, Iterable
from dataclasses import dataclass, field
from enum import StrEnum
from hashlib import sha256
from pathlib import Path
from typing import Any, NamedTuple


class RequestOutcome(StrEnum):
    """The result of one request. Every value except ``ok`` and ``missed`` is a failure of the target."""

    OK = "ok"
    REFUSED = "refused"
    RESET = "reset"
    """The connection was reset, or closed without an answer."""
    TIMEOUT = "timeout"
    WRONG = "wrong answer"
    """An unexpected response: another nonce, another cluster, truncated or unreadable."""
    ERROR = "error"
    """An error response, such as HTTP 503, or a network error."""
    MISSED = "missed"
    """This machine did not send the request in time. It counts as neither a success nor a failure."""


_OUTCOMES = {str(outcome): outcome for outcome in RequestOutcome}


class Sample(NamedTuple):
    """One request, with the number ``k`` in the probe's schedule.

    Times are seconds on the monotonic clock; ``sent`` and ``done`` are 0 for a missed one.
    """

    k: int
    scheduled: float
    sent: float
    done: float
    outcome: RequestOutcome
    nonce: str = ""
    instance: str = ""
    """The instance that responded, if it named itself."""
    detail: str = ""

    @property
    def ok(self) -> bool:
        return self.outcome is RequestOutcome.OK

    @property
    def failed(self) -> bool:
        """Whether the target failed the request. A missed one says nothing about the target."""
        return self.outcome not in {RequestOutcome.OK, RequestOutcome.MISSED}


def completed(samples: Iterable[Sample], first: int) -> list[Sample]:
    """Returns the sent requests from number ``first`` up to the first one in flight, which may still fail."""
    ordered = sorted(samples, key=lambda sample: sample.k)
    return [
        s
        for number, s in enumerate(ordered, first)
        if s.k == number and s.outcome is not RequestOutcome.MISSED
    ]


def as_missed(samples: Iterable[Sample], numbers: Container[int], why: str) -> list[Sample]:
    """Returns the samples, of which those with these numbers count as neither a success nor a failure."""
    return [
        Sample(s.k, s.scheduled, 0.0, 0.0, RequestOutcome.MISSED, detail=why)
        if s.k in numbers
        else s
        for s in samples
    ]


@dataclass(frozen=True)
class ProbeResponse:
    """The response that is passed to a target's ``parse``. The body is truncated to 8,192 characters."""

    status: int
    headers: dict[str, str]
    body: str


@dataclass
class SampleFile:
    """Reads a probe's file, even while it is being written: `more` reads what was appended.

    ``parse`` is the target's own validation of a response. It returns the responding instance; for a wrong response it
    returns None, or raises ``ValueError``, ``KeyError`` or ``TypeError``.
    """

    path: Path
    parse: Callable[[ProbeResponse], str | None] | None = None
    head: dict[str, Any] = field(default_factory=dict)
    samples: list[Sample] = field(default_factory=list)
    end: str = ""
    """Why the probe stopped; empty while it runs, and when its process died."""
    ended: float = 0.0
    """When it stopped, on the monotonic clock."""
    _offset: int = 0

    def more(self) -> list[Sample]:
        """Reads and returns the new samples. An incomplete last line is left for the next call."""
        if not self.path.exists():
            return []

        with self.path.open("rb") as file:
            file.seek(self._offset)
            raw = file.read()

        complete = raw[: raw.rfind(b"\n") + 1]
        self._offset += len(complete)
        if not complete:
            return []

        # One call for all lines is several times faster than one for each.
        lines = json.loads(b"[" + complete.rstrip(b"\n").replace(b"\n", b",") + b"]")
        new: list[Sample] = []
        for line in lines:
            if isinstance(line, list):
                k, scheduled, sent, done, outcome, *rest = line
                sample = Sample(k, scheduled, sent, done, _OUTCOMES[outcome], *rest[:3])
                # The rest is the nonce, the instance, the detail and, for a target with a parser, the response.
                new.append(self._parsed(sample, rest[3]) if len(rest) == 4 else sample)
            elif "end" in line:
                self.end = line["end"]
                self.ended = line["at"]
            else:
                self.head = line

        self.samples += new
        return new

    def digest(self) -> str:
        """SHA-256 of the file, in hexadecimal."""
        return sha256(self.path.read_bytes()).hexdigest()

    def _parsed(self, sample: Sample, raw: Any) -> Sample:
        """Returns a sample as the target's parser judges its response: with the instance, or as a wrong answer."""
        if self.parse is None or not sample.ok:
            return sample

        try:
            instance = self.parse(ProbeResponse(raw["status"], raw["headers"], raw["body"]))
        except (ValueError, KeyError, TypeError) as error:
            return sample._replace(
                outcome=RequestOutcome.WRONG,
                detail=f"the parser raised {type(error).__name__}: {error}",
            )

        if instance is None:
            return sample._replace(
                outcome=RequestOutcome.WRONG,
                detail=sample.detail or "the parser rejects the response",
            )

        return sample._replace(instance=instance)
