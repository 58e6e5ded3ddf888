"""Follows the faults of a test, and decides when and where its writes are read back.

With a standby, that is just before the fault is undone: a primary that returns sends its backlog, which hides the
loss. Without one, it is at the end of the block.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.enforcement import judge_crashes
from pytest_k8sha.experiments.probes.fault_events import FaultEvent, FaultObserver, observing
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.machine_load import overload
from pytest_k8sha.experiments.probes.outage import Fault, Judgement
from pytest_k8sha.experiments.writes import verdict
from pytest_k8sha.experiments.writes.calls import WRITE_TIMEOUT, StoreCalls
from pytest_k8sha.experiments.writes.read_back import Comparison, ReadBack
from pytest_k8sha.experiments.writes.replication import (
    UNTESTED,
    ReplicationCheck,
    ReplicationResult,
    reported_replication,
)
from pytest_k8sha.experiments.writes.store import ClusterStore, StoreUnavailable
from pytest_k8sha.experiments.writes.stream import WriteStream
from pytest_k8sha.experiments.writes.timeline import WritesTimeline

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
    from pytest_k8sha.experiments.probes.objective import Clause
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.data_loss.writes import Record

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

HISTORY = 1.0
"""The seconds of writes before the block, in addition to the RPO. Only a surviving write limits the measured loss."""

LONGEST_HISTORY = 30.0

_NESTING = "put the fault inside the block of the writes: `with writes, cluster.pod_lost(…):`"


@dataclass(frozen=True)
class WritesSetup:
    """Where and how to write. ``await_changes`` waits for the end of the rollouts and deletions on the primary.
    ``freeze_standby`` freezes the standby's cluster during a block, if that is possible."""

    primary: ClusterStore
    standby: ClusterStore | None
    watch: FaultWatch
    await_changes: Callable[[], None]
    freeze_standby: Callable[[], AbstractContextManager[None]] | None = None


class ContinuousWrites(FaultObserver):
    """The writes of one ``with`` block. ``final`` is the comparison that the objective is judged on."""

    def __init__(
        self, setup: WritesSetup, ledger: Ledger, objective: Clause, rate: float, timeout: float
    ) -> None:
        self.primary = setup.primary
        self.standby = setup.standby
        self.ledger = ledger
        self.timeline = WritesTimeline(f"writes to {self.primary.name}", rate)
        self.final: Comparison | None = None

        self._watch = setup.watch
        self._await_changes = setup.await_changes
        self._freeze_standby = setup.freeze_standby
        self._objective = objective
        self._regular_gap = verdict.regular_gap(rate)
        self._timeout = timeout
        self._calls = StoreCalls()
        self._stream = WriteStream(ledger, self.primary, self._calls, rate, timeout)
        self._read_back = ReadBack(ledger, self._calls, timeout)

        self._faults: list[Fault] = []
        """The faults in the primary's cluster."""
        self._events: list[FaultEvent] = []
        """The events of those that were announced."""
        self._other_faults: list[Fault] = []
        self._has_ended = False
        self._is_still_failing = True
        """Whether the last write of the block was not acknowledged, or an error has ended the block."""
        self._primary_stayed_up = False
        self._failover_error: Exception | None = None
        self._pause: Inconclusive | None = None
        self._doubt = ""
        """Why no fault is known to have reached the store; empty if one has."""
        self._crashes: list[str] = []
        self._replication: ReplicationResult | None = None
        self._leader = ""
        """Without a standby, the member that accepted the writes before the first fault, if that is known."""
        self._outages: list[str] = []
        """Describes each fault under which no write was acknowledged."""
        self._measured_since: float | None = None
        """The monotonic time from which a pause of the writes is the application's."""

    @contextmanager
    def running(self) -> Iterator[None]:
        """Writes during the block, and enforces the objective at its end."""
        problem = "the test ended before the writes were read back"
        try:
            with self._stream.writer:
                self._stream.await_history(min(HISTORY + self._objective.limit, LONGEST_HISTORY))
                self._read_back.require_round_trip(self.primary)
                began = self._measured_since = clock.now()
                with self._watch.running(), observing(self):
                    yield

                self._note_changes(began)

            self._is_still_failing = self._stream.is_failing()
            try:
                self._conclude()
            except (K8shaError, AssertionError) as error:
                problem = str(error)
                raise
        finally:
            self._has_ended = True
            if self._measured_since is not None:
                self.timeline.add_pause(self._longest_pause(self._measured_since))

            is_judged = bool(self.timeline.data["objective"])
            faults = [*self._faults, *self._other_faults]
            self.timeline.end(faults, self._stream.acknowledgements(), "" if is_judged else problem)
            self._calls.await_running(min(WRITE_TIMEOUT, self._timeout))

    def before_fault(self, event: FaultEvent) -> None:
        if self._failover_error:
            raise self._failover_error
        if self.final:
            raise UsageError(
                f"the writes ended when {self.final.source} took over, so they cannot measure another fault",
                remedy="call writes again for each failover",
            )
        if event.cluster != self.primary.name:
            return

        if event.loses_cluster and not self.standby:
            raise UsageError(
                f"{event.cluster} returns with all its data, so only a standby can show which writes were lost",
                remedy="pass standby=… to writes",
            )

        # Under an earlier fault, a correct store may refuse writes.
        if not self._active_faults():
            self._stream.await_next()
            if self._objective is verdict.NO_LOSS and not self._replication:
                self._check_replication()
        self.primary.had_fault = True

    def mark(self, event: FaultEvent) -> None:
        if event.cluster != self.primary.name:
            self._other_faults.append(event.fault)
            return

        if self.standby and not self._active_faults():
            self._note_pause(event.fault)
        self._faults.append(event.fault)
        self._events.append(event)

    def await_recovery(self, event: FaultEvent) -> None:
        # With a standby, `before_undo` waits for a write to it instead.
        if self.standby or not event.lasts or event.fault not in self._faults:
            return

        if not self._stream.resumes():
            self._outages.append(
                f"{self.primary.name} acknowledged no write within {self._timeout:g} s while the fault lasted "
                f"({event.fault.name}); {self._stream.last_failure}; remedy: let another replica take over, "
                "or raise timeout=…; to test the data of a single replica, use cluster.kill(…)"
            )

    def before_undo(self, event: FaultEvent) -> None:
        is_done = self.final or self._failover_error
        if not self.standby or is_done or event.fault not in self._faults:
            return

        try:
            self._read_standby(self.standby)
        except Exception as error:  # noqa: BLE001 - `_conclude` raises it, so that the fault ends as usual
            self._failover_error = error

    def comparison(self) -> Comparison:
        """Returns the final comparison, or else one with what can be read now."""
        if self.final:
            return self.final
        if self._failover_error:
            raise self._failover_error
        if self._has_ended:
            raise Inconclusive(f"the writes to {self.primary.name} were not read back")
        if self.standby and not self._active_faults(self._faults):
            raise UsageError(
                f"{self.standby.name} shows the lost writes only while {self.primary.name} is lost",
                remedy="read the result inside the block of the fault, or after that of the writes",
            )

        store = self.standby or self.primary
        return self._read_back.compare(store.name, store.read)

    def rpo(self, comparison: Comparison) -> Interval:
        return verdict.rpo_of(comparison, self._faults)

    def check_member(self, name: str, read: Callable[[], list[Record]]) -> None:
        """Raises `AssertionError` unless a member catches up with the writes that have survived."""
        survivors = self.comparison().loss.ok
        comparison = self._read_back.compare(name, read, expected=survivors, catch_up=self._timeout)

        judgements = [verdict.judge_member(comparison)]
        self.timeline.add_judgements(judgements)
        verdict.enforce(judgements)

    def _active_faults(self, faults: list[Fault] | None = None) -> list[Fault]:
        """Returns those of the faults that are not undone; by default of all clusters."""
        if faults is None:
            faults = [*self._faults, *self._other_faults]
        return [fault for fault in faults if fault.undone is None]

    def _note_changes(self, began: float) -> None:
        """Finds out whether anything has reached the store since the block ``began``."""
        # A rollout or a deleted pod is a fault too, although nothing announces it.
        is_unannounced = not self._faults and not self.standby
        if is_unannounced:
            self._await_changes()  # until then, an old pod may answer the read
            self._crashes = self._watch.crashes()

        self._doubt = self._watch.doubt(f"the writes to {self.primary.name}")
        if is_unannounced and not self._doubt:
            self._faults.append(Fault("the test's own changes", began, clock.now(), clock.now()))

    def _check_replication(self) -> None:
        standby = self.standby
        if not standby:
            self._leader = self.primary.leader()
            self._replication = reported_replication(self.primary) if self._leader else None
            return

        seconds = self._stream.write_seconds()
        check = ReplicationCheck(
            self.primary, standby.name, self._read_back, self._freeze_standby, seconds
        )
        self._replication = check.run()

        # A synchronous primary has paused while its standby was frozen.
        self._stream.await_next()
        self._measured_since = clock.now()

    @property
    def _has_failed_over(self) -> bool:
        return bool(self.standby and self.final)

    def _longest_pause(self, since: float) -> Interval:
        """Returns the longest time without an acknowledged write, in seconds."""
        resumed = self._read_back.writable_at or clock.now()
        # A primary that returns may still acknowledge the writes that were in flight.
        times = [time for time in self._stream.acknowledgements() if time <= resumed]
        on_primary = verdict.longest_pause(times, since)
        if not self._has_failed_over and not self._is_still_failing:
            return Interval.exactly(on_primary)

        longest = max(on_primary, resumed - max(times))
        # The standby gets its first write after the block, and may have accepted one earlier.
        return Interval(on_primary, longest) if self._has_failed_over else Interval.exactly(longest)

    def _note_pause(self, fault: Fault) -> None:
        """Notes a pause of the writes just before a fault, in which a lagging replica may have caught up."""
        if self._replication:  # its result does not depend on when the fault comes
            return

        pause = verdict.pause_before(fault, self._stream.acknowledgements())
        if pause > max(self._regular_gap, self._objective.limit):
            self._pause = Inconclusive(
                f"{self.primary.name} acknowledged no write for {pause:.1f} s just before the fault, "
                f"so a replication lag would not show; {self._stream.last_failure}",
                remedy=overload() or "make the writes faster",
            )

    def _read_standby(self, standby: ClusterStore) -> None:
        """Sets `final`, if the standby takes over and the primary is down until it has been read."""
        is_primary_up = partial(self._stream.has_written_since, clock.now())
        refusal = self._read_back.await_writable(standby, unless=is_primary_up)
        if refusal:
            raise AssertionError(
                f"{standby.name} accepted no write within {self._timeout:g} s while {self.primary.name} was lost: "
                f"{refusal}; remedy: promote it inside the block of the fault, or raise timeout=…"
            )

        if is_primary_up():
            self._primary_stayed_up = True
            return

        comparison = self._read_back.compare(standby.name, standby.read)
        if not self._read_back.is_down(self.primary) or is_primary_up():
            self._primary_stayed_up = True
            return

        # The old primary must get no new writes when it returns.
        self._stream.writer.halt()
        self.final = comparison

    def _read_primary(self) -> Comparison:
        primary = self.primary
        refusal = self._read_back.await_writable(primary)
        if not refusal:
            return self._read_back.compare(primary.name, primary.read)

        problem = f"{primary.name} accepted no write within {self._timeout:g} s after the fault: {refusal}"
        try:
            self._read_back.read_once(primary, min(WRITE_TIMEOUT, self._timeout))
        except StoreUnavailable as error:
            # A database that has lost its tables says so here.
            problem += f"; reading fails too: {error}"
        raise AssertionError(problem)

    def _conclude(self) -> None:
        self._stream.raise_mistake()
        self.final = comparison = self._final_comparison()

        rpo = self.rpo(comparison)
        loss, *others = verdict.judge_loss(self._objective, comparison, rpo)
        others += verdict.judge_outages(self._outages) + judge_crashes(self._crashes)
        judgements = [self._considering_luck(loss), *others]

        self.timeline.add_comparison(comparison, rpo)
        self.timeline.add_judgements(judgements)
        verdict.enforce(judgements)

        for name, read in (self.standby or self.primary).members().items():
            self.check_member(name, read)

    def _considering_luck(self, loss: Judgement) -> Judgement:
        """Withholds a pass if the writes may have survived only because of where or when the fault came."""
        if self._doubt and loss.verdict is not Verdict.FAILED:
            return replace(loss, verdict=Verdict.INCONCLUSIVE, reason=self._doubt)

        replication = self._replication
        if self.standby and self._objective is verdict.NO_LOSS:
            replication = replication or UNTESTED
        if replication and replication.problem and (self.standby or self._has_lost_leader()):
            outcome = replication.verdict if loss.verdict is Verdict.PASSED else loss.verdict
            reason = (
                f"{replication.problem}; this time, {loss.reason}; remedy: {replication.remedy}"
            )
            return replace(loss, verdict=outcome, reason=reason)

        if self._pause and loss.verdict is not Verdict.FAILED:
            return replace(loss, verdict=Verdict.INCONCLUSIVE, reason=str(self._pause))
        return loss

    def _has_lost_leader(self) -> bool:
        """Whether a replica has taken over from a member that had no time to send it the latest writes."""
        is_abrupt = any(not event.is_graceful for event in self._events)
        return is_abrupt and self.primary.leader() != self._leader

    def _final_comparison(self) -> Comparison:
        name = self.primary.name
        if self._failover_error:
            raise self._failover_error
        if not self._faults:
            if self._doubt:
                raise Inconclusive(self._doubt)
            problem = f"no fault was injected into {name} during the writes, so none could be lost"
            remedy = "call writes on the cluster of the fault" if self._other_faults else _NESTING
            raise Inconclusive(problem, remedy=remedy)
        if self._active_faults(self._faults):
            raise UsageError("the writes ended before their fault", remedy=_NESTING)

        if not self.standby:
            return self._read_primary()
        if self.final:
            return self.final

        if self._primary_stayed_up:
            raise Inconclusive(
                f"writing to or reading from {name} still worked at the end of the fault, "
                f"so {self.standby.name} does not show what a failover loses",
                remedy="let write and read use the cluster that they are given, and use a fault that keeps "
                "the primary down, such as cluster_lost(); for a failover within one cluster, leave out standby=",
            )
        raise Inconclusive(
            f"{self.standby.name} was not read, because the fault ended with an error"
        )
