"""Runs steps in sequence or in parallel, records each, and rolls them back."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.drills import standby
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.drills.spec import DrillStep, Location, step_id, walk
from pytest_k8sha.drills.step_kinds import actions, database_recovery, faults, questions, workflows
from pytest_k8sha.drills.step_kinds.backups import Backups
from pytest_k8sha.drills.step_kinds.verify import verify
from pytest_k8sha.experiments.faults.experiment import Aborted

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import StepEntry


class Executor:
    """Runs the steps of a drill. ``done`` holds the ids of the steps that a resumed drill skips."""

    def __init__(self, context: Context, done: Collection[str] = ()) -> None:
        self._context = context
        self._done = done
        self._backups = Backups(context)
        self._lock = threading.Lock()

    def sequence(self, location: Location, steps: list[DrillStep]) -> bool:
        """Runs the steps until one does not pass; returns whether all did."""
        return all(self._step((*location, index), step) for index, step in enumerate(steps))

    def roll_back(self) -> None:
        """Runs the rollback of each started step, the latest first. A failure stops only the rest of that rollback."""
        context = self._context
        checkpoint = self._context.checkpoint
        context.rolling_back = True
        steps = {step_id(location): (location, step) for location, step in walk(context.drill.spec)}
        while checkpoint.rollbacks:
            location, step = steps[checkpoint.rollbacks[-1]]
            if not self.sequence((*location, "rollback"), step.rollback):
                context.leftovers.append(
                    f"the rollback of step {step_id(location)} ({step.name}) did not pass"
                )

            checkpoint.rollbacks.pop()
            with suppress(EnvironmentFailure):  # a full disk must not stop the next rollback
                checkpoint.save()

    def observe_standby(self) -> None:
        """Records the standby's class. The drill continues whatever the result, so that it still
        measures the failover.
        """
        entry = self._context.drill.standby_step
        if entry:
            self._record(entry, partial(standby.observe, self._context))

    def _record(
        self, entry: StepEntry, action: Callable[[], StepOutcome]
    ) -> tuple[StepOutcome, float]:
        """Runs an action, and records its start and its end. Returns its outcome and its duration."""
        recorder = self._context.recorder
        timer = clock.Deadline(0)
        entry = entry.model_copy(update={"started": recorder.wall()})
        recorder.write(entry)
        recorder.say(f"step {entry.id}: {entry.name}")
        try:
            outcome = action()
        except Aborted as error:
            outcome = StepOutcome(f"stopped: {error}", Verdict.NOT_EVALUATED)
        except Exception as error:  # noqa: BLE001 - whatever it is, the drill is rolled back and the record says why
            notes = getattr(error, "__notes__", [])
            outcome = StepOutcome(
                "; ".join([Judge().conclude(error)[1], *notes]), Verdict.INCONCLUSIVE
            )

        duration = round(timer.spent, 3)
        recorder.write(entry.model_copy(update={"duration": duration, **outcome.step_fields}))
        recorder.say(
            f"step {entry.id}: {outcome.verdict} after {duration:.1f} s: {outcome.summary}"
        )
        return outcome, duration

    def _step(self, location: Location, step: DrillStep) -> bool:
        """Runs and records one step. Returns whether the drill may continue."""
        context = self._context
        recorder = self._context.recorder
        entry = context.drill.planned_step(location, step)
        started = clock.now()
        if entry.id in self._done:
            return True

        # The time of recording says nothing about a tabletop that was held earlier, so its steps have no times.
        if context.drill.spec.held and step.manual:
            outcome = questions.from_file(context, step.manual, entry.id)
            recorder.write(entry.model_copy(update=outcome.step_fields))
            recorder.say(f"step {entry.id}: {step.name}: {outcome.verdict}: {outcome.summary}")
            return True

        outcome, duration = self._record(entry, partial(self._perform, location, step))
        if step.target is not None and duration > step.target:
            text = f"'{step.name}' took {duration:.1f} s, planned {step.target:g} s"
            recorder.event("deviation", text, step=entry.id)

        if outcome.verdict is Verdict.PASSED and step.event in {"alarm", "decision"}:
            # A restore or switch follows its decision, so the event is at its start. Otherwise it is at the end.
            at = started if step.restore or step.switch else None
            recorder.event(step.event or "alarm", step.name, step=entry.id, at=at)
        # A notification that was not delivered does not stop the drill.
        if outcome.verdict is Verdict.PASSED or (step.notify and not context.abort_reason):
            return True
        # In a discussion, a wrong answer endangers nothing, and the remaining questions collect the lessons.
        if outcome.verdict is Verdict.FAILED and context.drill.spec.is_discussion:
            return True

        context.stop_reason = context.stop_reason or f"step {entry.id} did not pass"
        return False

    def _perform(self, location: Location, step: DrillStep) -> StepOutcome:
        context = self._context
        context.check()
        # Saved before the step starts, so that a drill that is killed during it is rolled back too.
        if step.rollback:
            with self._lock:
                context.checkpoint.rollbacks.append(step_id(location))
                context.checkpoint.save()

        if step.experiment:
            during = partial(self.sequence, (*location, "during"), step.during)
            return faults.ExperimentStep(context, step, location).run(during)

        if step.event == "fault":
            return faults.external_fault(
                context, step, location, partial(self._action, location, step)
            )
        return self._action(location, step)

    def _action(self, location: Location, step: DrillStep) -> StepOutcome:
        context = self._context
        if step.parallel:
            return self._parallel(location, step.parallel)
        if step.apply:
            return actions.apply(context, step, location)
        if step.snapshot:
            return self._backups.snapshot(step, step.snapshot)
        if step.restore:
            return self._backups.restore(step, step.restore)
        if step.recover:
            return database_recovery.recover(context, step, step.recover)
        if step.switch:
            return actions.switch(context, step, step.switch)
        if step.query:
            return actions.await_query(context, step, step.query)
        if step.workflow:
            return workflows.run(context, step, step.workflow, location)
        if step.verify:
            return verify(context, step, step.verify)
        if step.command:
            return actions.command(context, step, step.command)
        if step.manual:
            return questions.ask(context, step, step.manual, step_id(location))
        if step.notify:
            return actions.notify(context, step, step.notify, step_id(location))
        return actions.wait(context, step)

    def _parallel(self, location: Location, steps: list[DrillStep]) -> StepOutcome:
        with ThreadPoolExecutor(len(steps)) as pool:
            try:
                # With the context, an experiment knows that it runs inside the fault of an enclosing step.
                futures = [
                    pool.submit(copy_context().run, self._step, (*location, "parallel", i), step)
                    for i, step in enumerate(steps)
                ]
                passed = sum(future.result() for future in futures)
            except BaseException:
                self._context.interrupted.set()  # the pool waits for its steps
                raise

        verdict = Verdict.PASSED if passed == len(steps) else Verdict.NOT_EVALUATED
        return StepOutcome(f"{passed} of {len(steps)} steps passed", verdict)
