"""Interprets the status of a Chaos Mesh object.

``AllInjected`` is only the controller's view, and ``AllRecovered`` is also true of an experiment that never started
(``controllers/common/records/controller.go``). The counters of each record distinguish these cases.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp

INJECTED = "Injected"


@dataclass(frozen=True)
class Record:
    """One target of an experiment. ``id`` is ``NAMESPACE/NAME``, with ``/CONTAINER`` for kinds that take containers.

    ``injected`` and ``recovered`` count how often the controller has applied and undone the fault.
    """

    id: str
    phase: str
    injected: int
    recovered: int
    failures: tuple[str, ...]
    """The errors that the controller reported for this target, oldest first."""
    applied: str = ""
    """The time of the first successful injection that the record still has."""

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> Record:
        events = data.get("events") or []
        failures = [
            str(event["message"])
            for event in events
            if event.get("type") == "Failed" and event.get("message")
        ]
        done = [
            str(event["timestamp"])
            for event in events
            if (event.get("type"), event.get("operation")) == ("Succeeded", "Apply")
            and event.get("timestamp")
        ]
        return cls(
            id=str(data.get("id", "")),
            phase=str(data.get("phase", "")),
            injected=int(data.get("injectedCount") or 0),
            recovered=int(data.get("recoveredCount") or 0),
            failures=tuple(failures),
            applied=min(done, default=""),
        )

    @property
    def pod(self) -> str:
        """``NAMESPACE/NAME`` of the pod."""
        return "/".join(self.id.split("/")[:2])


@dataclass(frozen=True)
class Status:
    """The status of an experiment."""

    records: tuple[Record, ...]

    @classmethod
    def of(cls, obj: Mapping[str, Any]) -> Status:
        records = value_at(obj, "status.experiment.containerRecords") or []
        return cls(tuple(map(Record.of, records)))

    @property
    def injected(self) -> bool:
        """Whether every record was injected at least once and is currently injected."""
        return bool(self.records) and all(
            r.injected >= 1 and r.phase == INJECTED for r in self.records
        )

    @property
    def ever_injected(self) -> bool:
        return any(r.injected >= 1 for r in self.records)

    @property
    def hurt(self) -> tuple[str, ...]:
        """The ``NAMESPACE/NAME`` of each pod that was injected and has not been recovered."""
        return tuple(dict.fromkeys(r.pod for r in self.records if r.injected > r.recovered))

    def unwritten(self, pods: Iterable[str], since: datetime) -> tuple[str, ...]:
        """Returns the pods (``NAMESPACE/NAME``) that have no recorded injection before ``since``."""
        second = timedelta(seconds=1)  # the resolution of the records
        injected = {
            r.pod
            for r in self.records
            if r.applied and parse_timestamp(r.applied) + second <= since
        }
        return tuple(sorted({*pods, *self.pods} - injected))

    @property
    def pods(self) -> tuple[str, ...]:
        """``NAMESPACE/NAME`` of each pod that was selected, in order."""
        return tuple(dict.fromkeys(record.pod for record in self.records))

    def describe(self, events: tuple[str, ...] = ()) -> str:
        """Summarizes the status, with the controller's error if there is one. ``events`` are the object's events, which
        are the only place that reports an empty selection."""
        if not self.records:
            why = events[-1] if events else "the controller has not written a record"
            return f"no target was selected: {why}"

        done = sum(r.injected >= 1 for r in self.records)
        failures = [
            f"{r.id}: {r.failures[-1]}" for r in self.records if r.failures and r.phase != INJECTED
        ]
        failure = f"; the controller says: {failures[0]}" if failures else ""
        remaining = f" (and {len(failures) - 1} more)" if len(failures) > 1 else ""
        phases = ", ".join(sorted({r.phase for r in self.records}))
        return f"injected into {done} of {len(self.records)} targets ({phases}){failure}{remaining}"
