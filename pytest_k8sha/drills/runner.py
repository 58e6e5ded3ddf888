"""One run of a drill: clusters, set-up, steady state, steps under measurement, rollback, teardown, report."""

from __future__ import annotations

import re
import threading
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.core import clock, text_files
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.notifications.safe_text import SafeText
from pytest_k8sha.core.runtime.signals import Interruption
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.drills import clients, conclusion, drill_index, inputs, recovery
from pytest_k8sha.drills.checkpoint import Checkpoint
from pytest_k8sha.drills.context import Context
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.environment import Environment
from pytest_k8sha.drills.executor import Executor
from pytest_k8sha.drills.outage_causes.outage_watcher import OutageWatcher
from pytest_k8sha.drills.recorder import Recorder
from pytest_k8sha.experiments.faults.experiment import SETTLE, Aborted

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.drills.drill import Drill


class Runner:
    """Runs a drill, and writes its record to a new folder in ``out/drills``. ``context`` is set once the drill has
    started, for a live view. ``error`` is why the steps could not run, such as a cluster that did not start."""

    def __init__(self, drill: Drill, out: Path, progress: Progress) -> None:
        self.drill = drill
        self._out = out.absolute()
        self._progress = progress
        self.context: Context | None = None
        self.interrupted = threading.Event()
        self.error: BaseException | None = None
        self._inputs: tuple[drill_record.InputFile, ...] = ()
        self._diagnosis: drill_record.Diagnosis | None = None

    def run(self, *, resume: bool = False) -> drill_record.DrillResult:
        """Runs the drill, and returns its result. With ``resume``, continues a run that was killed.

        Raises `UsageError` when the drill cannot start, `EnvironmentFailure` when its record cannot
        be written.
        """
        with ExitStack() as stack:
            with suppress(ValueError):  # only the main thread gets signals
                stack.enter_context(Interruption(stopped=self.interrupted))

            context, executor = self._open(recovery.claim(self.drill, self._say, resume=resume))
            try:
                self._execute(context, executor)
            except Aborted:
                pass
            except BaseException as error:  # noqa: BLE001 - raised below, after the teardown
                self.error = error
            result = self._finish(context, executor)

        if self.error and not isinstance(self.error, K8shaError):
            raise self.error
        return result

    def _say(self, text: str) -> None:
        with suppress(OSError):  # the terminal may be gone
            self._progress(text)

    def _open(self, killed: Checkpoint | None) -> tuple[Context, Executor]:
        """Creates the run folder, the checkpoint, the entry in the index and the record. A ``killed``
        run keeps its id and record.
        """
        drill = self.drill
        self._inputs = inputs.collect(drill)
        plan = drill.plan(self._inputs)
        folder = RunFolder.create(Settings.from_environment())
        drill_id = killed.id if killed else re.sub(r"\W+", "-", f"{drill.name}-{folder.run.id[1:]}")
        out = killed.out if killed else self._out / "drills" / drill_id
        checkpoint = Checkpoint(
            id=drill_id,
            name=drill.name,
            file=drill.path,
            out=out,
            run=folder.path,
            owner=folder.owner,
        )
        checkpoint.overrides = {
            name: order.model_dump_json() for name, order in drill.clusters.items()
        }
        folder.run.secrets.update(
            secret for receiver in drill.receivers for secret in receiver.secrets
        )
        result = (
            drill_record.load(out)[-1]
            if killed
            else drill_record.DrillResult.start(drill_id, plan, clock.wall())
        )
        try:
            checkpoint.save(drill.source)
            head = drill_index.start(out, result, drill_index.plan_folders(drill))
            recorder = Recorder(result, out, folder.run, self._say, index_head=head)
        except K8shaError:
            folder.close(clean=True)
            if not killed:
                checkpoint.delete()
            raise

        done = recovery.steps_to_keep(drill, result)
        if killed:
            self._record_resume(recorder, done)
        else:
            recorder.write(result.plan)

        text = text_files.decode(drill.masked_source, drill.path)
        redacted = recorder.redactor.text(text)
        recorder.attach("drill.yaml", drill.masked_source if redacted == text else redacted)
        self.context = Context(
            Environment(drill, folder, recorder.say), recorder, checkpoint, self.interrupted
        )
        return self.context, Executor(self.context, done)

    def _record_resume(self, recorder: Recorder, done: list[str]) -> None:
        """Records which steps are kept, and which files differ from those of the first attempt."""
        kept = "all steps run again"
        if done:
            kept = f"steps {', '.join(done)} are kept, the others run again"
        recorder.event("resumed", f"the drill was killed and rolled back; {kept}")

        recorded = recorder.result.plan.inputs
        if recorded is not None:  # without a list, it is unknown what changed
            paths = inputs.changed(recorded, self._inputs)
            _record_changed_files(recorder, paths, "before the drill was resumed")

    def _execute(self, context: Context, executor: Executor) -> None:
        """Provides the clusters, then runs the setup, the steady state, the steps and the steady
        state again.
        """
        spec = self.drill.spec
        environment = context.environment
        context.check()
        context.notify("start", "started", spec.scenario)
        environment.provision()
        for facts in environment.facts():
            context.recorder.append("cluster", facts)

        context.check()
        environment.populate()
        if self.drill.fails_over:
            environment.journal_failback()
        if not (
            executor.sequence(("setup",), spec.setup)
            and executor.sequence(("steady_state",), spec.steady_state)
        ):
            return
        if self._measure(context, executor):
            executor.sequence(("after",), spec.steady_state)

    def _measure(self, context: Context, executor: Executor) -> bool:
        """Runs ``steps`` while the probe and the ledger measure. Returns whether all of them
        passed.
        """
        spec = self.drill.spec
        monitor = context.monitor
        complete = False
        watcher = OutageWatcher(context)
        try:
            if spec.probe:
                monitor.add(clients.start_probe(spec.probe, context.environment, monitor))
            if spec.ledger:
                monitor.writes = clients.start_ledger(spec.ledger, context.environment, monitor)
                monitor.add(monitor.writes)
            if monitor.sources:
                monitor.enter_context(watcher)
            if not context.wait(monitor.is_answering, SETTLE):
                raise Inconclusive(
                    f"the service is not up before the first step; {monitor.state()}"
                )

            executor.observe_standby()
            context.armed = True
            if executor.sequence(("steps",), spec.steps):
                self._await_recovery(context)
                complete = True
        finally:
            watcher.end()
            if context.armed:
                context.armed = False
                conclusion.record_measurements(context, complete=complete)
            self._diagnosis = watcher.conclusion()
        return complete

    def _await_recovery(self, context: Context) -> None:
        """Waits for the service after the last step, and then reads the ledger's writes back."""
        monitor = context.monitor
        rto = self.drill.objectives.get("rto")
        # From now, and not from the last fault: a probe that has died since must not pass.
        if not context.await_recovery(
            clock.now(), (rto.limit if rto else 0.0) + monitor.stable + SETTLE
        ):
            monitor.unrecovered = True
            if not context.is_overdue():
                raise Inconclusive(f"the service is not up after the last step; {monitor.state()}")
        elif context.fault:
            is_first = not monitor.data_losses
            comparison = monitor.compare_writes(context.fault)
            if comparison and is_first:
                context.recorder.event("data complete", comparison)

    def _finish(self, context: Context, executor: Executor) -> drill_record.DrillResult:
        """Rolls back a drill that did not pass, tears it down, closes its record and sends the
        verdict.
        """
        recorder = context.recorder
        reason = context.abort_reason or (
            (str(self.error) or type(self.error).__name__) if self.error else ""
        )
        status: drill_record.Status = "aborted" if reason or context.stop_reason else "completed"
        try:
            if conclusion.conclude(recorder.result, status, reason).verdict is not Verdict.PASSED:
                executor.roll_back()
            context.checkpoint.rollbacks.clear()
            context.checkpoint.save()
        except K8shaError as error:
            recorder.say(str(error))
        finally:
            self._teardown(context, reason or context.stop_reason)

        changed = inputs.changed_while_running(self.drill, self._inputs)
        _record_changed_files(recorder, changed, "during the drill")

        end = conclusion.conclude(recorder.result, status, reason, context.leftovers)
        if end.verdict is not Verdict.PASSED and self._diagnosis:
            end = conclusion.with_diagnosis(end, self._diagnosis)
        recorder.end(end)
        recorder.close()
        head = recovery.list_end(context.checkpoint, recorder.say)
        recorder.index_head = head or recorder.index_head
        result = recovery.publish(context.checkpoint, self.drill, recorder.say)
        lines = [result.end.reason, *map(conclusion.describe, result.objectives.values())]
        lines += result.end.diagnosis_lines
        text = self._safe("\n".join(filter(None, lines)))
        context.notify("verdict", str(result.verdict), text or "Every step passed.")
        return result

    def _safe(self, text: str) -> str:
        """Returns what a notification may show of a reason, which can quote a program's output."""
        names = [step.name for _, step in self.drill.planned_steps()]
        return SafeText([*names, *self.drill.clusters])(text)

    def _teardown(self, context: Context, abort_reason: str) -> None:
        if abort_reason:
            context.notify("abort", "aborted", self._safe(abort_reason))

        try:
            context.monitor.close()
        except (K8shaError, OSError) as error:
            context.leftovers.append(str(error))
        finally:
            context.leftovers += context.environment.teardown()


def _record_changed_files(recorder: Recorder, paths: list[str], when: str) -> None:
    if paths:
        names = ", ".join(paths)
        text = f"files were changed {when}: {names}; the record has the digests from the start"
        recorder.event("deviation", text)
