"""Follows the faults of a test, and decides when and where its writes are read back.

With a standby, that is just before the fault is undone: a primary that returns sends its backlog, which hides the
loss. Without one, it is at the end of the block.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.enforcement import judge_crashes
from pytest_k8sha.experiments.probes.fault_events import FaultEvent, FaultObserver, observing
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.machine_load import overload
from pytest_k8sha.experiments.probes.outage import Fault, Judgement
from pytest_k8sha.experiments.writes import replication, verdict
from pytest_k8sha.experiments.writes.data_loss.writes import Record, StoreUnavailable
from pytest_k8sha.experiments.writes.functions import FunctionStore
from pytest_k8sha.experiments.writes.objective import NO_LOSS, WritesObjective
from pytest_k8sha.experiments.writes.outage import WriteOutage
from pytest_k8sha.experiments.writes.queues import QueueStore
from pytest_k8sha.experiments.writes.read_back import Comparison, ReadBack
from pytest_k8sha.experiments.writes.stream import PrimaryThenStandby, WriteStream
from pytest_k8sha.experiments.writes.timeline import WritesTimeline

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
    from pytest_k8sha.experiments.writes.store import TimedStore

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

HISTORY = 1.0
"""The seconds of writes before the block, in addition to the RPO. Only a surviving write limits the measured loss."""

LONGEST_HISTORY = 30.0

_NESTING = "put the fault inside the block of the writes: `with writes, cluster.pod_lost(…):`"


@dataclass(frozen=True)
class WritesSetup:
    """Where and how to write. ``await_changes`` waits for the end of the rollouts and deletions on the primary.
    ``freeze_standby`` freezes the standby's cluster during a block, if that is possible. ``allowed`` names the
    anomalies that the test tolerates."""

    primary: TimedStore
    standby: TimedStore | None
    watch: FaultWatch
    await_changes: Callable[[], None]
    freeze_standby: Callable[[], AbstractContextManager[None]] | None = None
    allowed: Collection[str] = ()


class ContinuousWrites(FaultObserver):
    """The writes of one ``with`` block. ``final`` is the comparison that the objective is judged on."""

    def __init__(self, setup: WritesSetup, ledger: Ledger, objective: WritesObjective) -> None:
        self.primary = setup.primary
        self.standby = setup.standby
        self.ledger = ledger
        self.timeline = WritesTimeline(f"writes to {self.primary.name}", objective.rate)
        self.final: Comparison | None = None

        self._watch = setup.watch
        self._await_changes = setup.await_changes
        self._freeze_standby = setup.freeze_standby
        self._objective = objective.loss
        self._regular_gap = verdict.regular_gap(objective.rate)
        self._timeout = self.primary.timeout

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
        self._replication: replication.ReplicationResult | None = None
        self._outages: list[str] = []
        """Describes each fault under which no write was acknowledged."""
        self._measured_since: float | None = None
        """The monotonic time from which a pause of the writes is the application's."""

        # Only an outage needs the writes to go on after a failover.
        self._route = None
        if self.standby and objective.outage:
            self._route = PrimaryThenStandby(
                self.primary, self.standby, self._events, objective.timeout
            )

        store = self.primary.store
        self._consumer = store.consumer if isinstance(store, QueueStore) else None
        self._stream = WriteStream(ledger, self.primary, objective, self._route)
        self._read_back = ReadBack(self._stream, self._consumer, setup.allowed)
        self._outage = None
        if objective.outage:
            self._outage = WriteOutage(self.primary.name, self._stream, objective)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Writes during the block, and enforces the objective at its end."""
        problem = "the test ended before the writes were read back"
        try:
            with self._stream:
                self._await_start()
                began = self._measured_since = clock.now()
                following = self._outage.following() if self._outage else nullcontext()
                with self._watch.running(), observing(self), following:
                    yield

                self._await_effects(began)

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

            is_judged = "writes" in self.timeline.data
            faults = [*self._faults, *self._other_faults]
            self.timeline.end(faults, self._stream.acknowledgements(), "" if is_judged else problem)
            for store in filter(None, (self.primary, self.standby)):
                store.await_running()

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
            self._await_history()
            self._await_next()

        # Only a healthy standby can be frozen for the test of the replication.
        can_check = not (self.standby and self._active_faults())
        if self._objective is NO_LOSS and not self._replication and can_check:
            self._check_replication()
        if isinstance(self.primary.store, FunctionStore):
            self.primary.store.had_fault = True

    def mark(self, event: FaultEvent) -> None:
        if event.cluster != self.primary.name:
            self._other_faults.append(event.fault)
            return

        if self.standby:
            self._note_pause(event.fault)
        self._faults.append(event.fault)
        self._events.append(event)

    def await_recovery(self, event: FaultEvent) -> None:
        # With a standby, `before_undo` waits for a write to it instead. An objective has its own limits.
        if self.standby or self._outage or not event.lasts or event.fault not in self._faults:
            return

        if not self._stream.resumes(self._timeout):
            self._outages.append(
                f"{self.primary.name} acknowledged no write within {self._timeout:g} s while the fault lasted "
                f"({event.fault.name}); {self._last_failure}; remedy: let another replica take over, "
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

        return self._read_back.compare(self.standby or self.primary)

    def rpo(self, comparison: Comparison) -> Interval:
        return verdict.rpo_of(comparison, self._faults)

    def check_member(self, name: str, read: Callable[[], list[Record]]) -> None:
        """Raises `AssertionError` unless a member catches up with the writes that have survived."""
        survivors = self.comparison().loss.ok
        comparison = self._read_back.compare_member(
            self.standby or self.primary, name, read, survivors
        )

        judgements = [verdict.judge_member(comparison)]
        self.timeline.add_judgements(judgements)
        verdict.enforce(judgements)

    def _active_faults(self, faults: list[Fault] | None = None) -> list[Fault]:
        """Returns those of the faults that are not undone; by default of all clusters."""
        if faults is None:
            faults = [*self._faults, *self._other_faults]
        return [fault for fault in faults if fault.undone is None]

    def _await_start(self) -> None:
        """Waits until there is data to lose, and the controls show that the test can measure that."""
        self._await_history()
        self._read_back.require_round_trip(self.primary)
        self._await_history()  # reading has emptied a queue

        if self._consumer:
            self._consumer.errors.clear()
        if self._outage:
            self._outage.await_start(self._timeout)

    def _await_history(self) -> None:
        seconds = min(HISTORY + self._objective.limit, LONGEST_HISTORY)
        since = self._consumer.read_at if self._consumer else -math.inf
        self._stream.await_history(seconds=seconds, since=since, timeout=self._timeout)

    def _await_next(self) -> None:
        self._stream.await_history(1, since=clock.now(), timeout=self._timeout)

    def _await_effects(self, began: float) -> None:
        """Finds out whether anything has reached the store since the block ``began``, and lets that take effect."""
        # A rollout or a deleted pod is a fault too, although nothing announces it.
        is_unannounced = not self._faults and not self.standby
        may_add_outage = self._outage and not self._outage.has_missed_a_limit()
        if is_unannounced or (may_add_outage and not self.standby):
            self._await_changes()  # until then, an old pod may answer the read
            self._crashes = self._watch.crashes()

        block = Fault("the test's own changes", began, clock.now(), clock.now())
        self._doubt = self._watch.doubt(f"the writes to {self.primary.name}")
        if is_unannounced and not self._doubt:
            self._faults.append(block)
        if self._outage:
            self._outage.await_effects(block, self._doubt)

    def _check_replication(self) -> None:
        standby = self.standby
        if not standby:
            self._replication = replication.replication_within(self.primary)
            return

        has_failed = self._outage and any(sample.failed for sample in self._outage.samples())
        seconds = self._stream.write_seconds()
        check = replication.ReplicationCheck(
            self.primary, standby.name, self._read_back, self._freeze_standby, seconds
        )
        self._replication = check.run()

        # A synchronous primary has paused while its standby was frozen.
        thawed = clock.now()
        self._await_next()
        self._measured_since = clock.now()

        # Leaving that pause out also drops the earlier writes, so they must have nothing to show.
        if self._outage and not self._other_faults and not has_failed:
            self._outage.count_from(thawed)

    @property
    def _last_failure(self) -> str:
        failure = self._stream.last_failure
        return f"last error: {failure}" if failure else "no write has failed"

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
                f"so a replication lag would not show; {self._last_failure}",
                remedy=overload() or "make the writes faster",
            )

    def _read_standby(self, standby: TimedStore) -> None:
        """Sets `final`, if the standby takes over and the primary is down until it has been read."""
        began = clock.now()

        def is_primary_up() -> bool:
            # In this order, a write that the standby acknowledges meanwhile is not taken for the primary's.
            has_written = self._stream.has_written_since(began)
            return has_written and not (self._route and self._route.has_failed_over)

        refusal = self._read_back.await_writable(standby, unless=is_primary_up)
        if refusal:
            raise AssertionError(
                f"{standby.name} accepted no write within {self._timeout:g} s while {self.primary.name} was lost: "
                f"{refusal}; remedy: promote it inside the block of the fault, or raise timeout=…"
            )

        if is_primary_up():
            self._primary_stayed_up = True
            return

        comparison = self._read_back.compare(standby)
        if not self._read_back.is_down(self.primary) or is_primary_up():
            self._primary_stayed_up = True
            return

        # The old primary must get no new writes when it returns.
        self._stream.halt()
        if self._outage:
            self._outage.halt()
        self.final = comparison

    def _read_primary(self) -> Comparison:
        primary = self.primary
        refusal = self._read_back.await_writable(primary)
        if not refusal:
            return self._read_back.compare(primary)

        problem = f"{primary.name} accepted no write within {self._timeout:g} s after the fault: {refusal}"
        try:
            primary.read(primary.write_timeout)
        except StoreUnavailable as error:
            # A database that has lost its tables says so here.
            problem += f"; reading fails too: {error}"
        raise AssertionError(problem)

    def _conclude(self) -> None:
        outage = self._outage
        if outage:
            verdict.enforce_all([self._enforce_data, lambda: outage.enforce(self.timeline)])
        else:
            self._enforce_data()

    def _enforce_data(self) -> None:
        self.final = comparison = self._final_comparison()

        rpo = self.rpo(comparison)
        loss, *others = verdict.judge_loss(self._objective, comparison, rpo)
        if comparison.loss.lost and self._consumer and self._consumer.errors:
            hint = f"a call of read that failed may have dropped them ({self._consumer.errors[-1]})"
            loss = replace(loss, reason=f"{loss.reason}; {hint}")

        others += verdict.judge_outages(self._outages) + judge_crashes(self._crashes)
        judgements = [self._considering_luck(loss), *others]

        self.timeline.add_comparison(comparison, rpo)
        self.timeline.add_judgements(judgements)
        verdict.enforce(judgements)

        for name, read in (self.standby or self.primary).store.members().items():
            self.check_member(name, read)

    def _considering_luck(self, loss: Judgement) -> Judgement:
        """Withholds a pass if the writes may have survived only because of where or when the fault came."""
        if self._doubt and loss.verdict is not Verdict.FAILED:
            return replace(loss, verdict=Verdict.INCONCLUSIVE, reason=self._doubt)

        result = self._replication
        if self.standby and self._objective is NO_LOSS:
            result = result or replication.UNTESTED
        if result and result.problem and (self.standby or self._has_lost_leader()):
            outcome = result.verdict if loss.verdict is Verdict.PASSED else loss.verdict
            reason = f"{result.problem}; this time, {loss.reason}; remedy: {result.remedy}"
            return replace(loss, verdict=outcome, reason=reason)

        if self._pause and loss.verdict is not Verdict.FAILED:
            return replace(loss, verdict=Verdict.INCONCLUSIVE, reason=str(self._pause))
        return loss

    def _has_lost_leader(self) -> bool:
        """Whether a replica has taken over from a member that had no time to send it the latest writes."""
        is_abrupt = any(not event.is_graceful for event in self._events)
        return is_abrupt and replication.has_changed_primary(self.primary)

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
