"""Applications in memory, which stand for the clusters of `cluster.writes`."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from typing import Any

from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.fault_events import announced
from pytest_k8sha.experiments.writes import continuous
from pytest_k8sha.experiments.writes.functions import Entries, FunctionStore
from pytest_k8sha.experiments.writes.queues import Consumer, QueueStore
from pytest_k8sha.experiments.writes.result import Writes
from pytest_k8sha.experiments.writes.store import TimedStore


@dataclass(eq=False)
class Site:
    """Stands for a cluster with an application. The last ``lag`` writes have not reached its replica."""

    name: str
    replica: Site | None = None
    is_writable: bool = True
    is_up: bool = True
    lag: int = 0
    data: dict[str, str] = field(default_factory=dict)
    backlog: list[str] = field(default_factory=list)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def write(self, key: str, value: str) -> None:
        with self.lock:
            waits_in_vain = self.replica and not self.replica.is_up and not self.lag
            if not (self.is_up and self.is_writable) or waits_in_vain:
                raise ConnectionError

            self.data[key] = value
            self.backlog.append(key)
            while self.replica and len(self.backlog) > self.lag:
                oldest = self.backlog.pop(0)
                self.replica.data[oldest] = self.data[oldest]

    def read(self) -> dict[str, str]:
        if not self.is_up:
            raise ConnectionError
        return self.data.copy()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        self.is_up = False
        yield
        self.is_up = True

    @contextmanager
    def lost(self, *, whole: bool = True) -> Iterator[None]:
        with announced(self.name, "lost", loses_cluster=whole) as event:
            with self.lock:
                self.is_up = False
            event.injected()
            yield
            event.before_undo()

            self.is_up = True
            if self.replica:
                self.replica.data.update(self.data.copy())


class Pair:
    """A primary and its standby."""

    def __init__(self) -> None:
        self.west = Site("west", is_writable=False)
        self.east = Site("east", self.west)
        self.judge = Judge()
        self.is_reached = True
        self.freeze: Any = self.west.frozen

    def writes(
        self,
        write: Any = Site.write,
        read: Any = Site.read,
        *,
        standby: bool = True,
        consumes: bool = False,
        allow: Any = (),
        **options: Any,
    ) -> Writes:
        options = {"objective": None, "rate": 200, "timeout": 1.0} | options
        timeout = options["timeout"]
        shared = (Entries(), Consumer(timeout)) if consumes else (Entries(),)
        kind = QueueStore if consumes else FunctionStore
        east, west = (
            TimedStore(site.name, kind(site, write, read, *shared), timeout)
            for site in (self.east, self.west)
        )

        setup = continuous.WritesSetup(
            east, west if standby else None, self, lambda: None, self.freeze, allow
        )
        return Writes(nullcontext(setup), self.judge, **options)

    def running(self) -> nullcontext[None]:
        """With `crashes` and `doubt`, stands for the watch of the faults."""
        return nullcontext()

    def crashes(self) -> list[str]:
        return []

    def doubt(self, subject: str) -> str:
        return "" if self.is_reached else f"nothing has reached {subject}"

    def fail_over(self, writes: Writes) -> Writes:
        with writes, self.east.lost():
            self.west.is_writable = True
        return writes

    def restart(self) -> None:
        with announced("east", "restart", lasts=False) as event:
            event.injected()

    def verdicts(self) -> dict[str, str]:
        [timeline] = self.judge.timelines
        return {clause["figure"]: clause["verdict"] for clause in timeline["objective"]}
