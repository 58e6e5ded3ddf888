"""Recovers a killed drill: rolls it back, then closes its record or resumes it."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import recover as runs
from pytest_k8sha.clusters.cleanup.run_recovery import Recovered
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import ClusterSpec
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError, UsageError
from pytest_k8sha.core.model import Run, Verdict, nonce
from pytest_k8sha.core.notifications.delivery import index_line
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.drills import conclusion, drill_index, files
from pytest_k8sha.drills.checkpoint import Checkpoint
from pytest_k8sha.drills.context import Context
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.environment import Environment
from pytest_k8sha.drills.executor import Executor
from pytest_k8sha.drills.recorder import Recorder
from pytest_k8sha.drills.spec import step_id
from pytest_k8sha.experiments.undo_handlers import WAYS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.drills.continuity.drill_record import DrillResult
    from pytest_k8sha.drills.drill import Drill


def recover(checkpoint: Checkpoint, progress: Progress, *, close: bool = True) -> Recovered:
    """Undoes the journal of a killed drill, and runs its rollbacks. With ``close``, also ends its record."""
    outcome = Recovered(f"drill {checkpoint.id}")
    checkpoint.owner = ProcessId.own()  # a second `k8sha recover` leaves it alone
    try:
        checkpoint.save()
        for question in checkpoint.questions():
            checkpoint.withdraw(question)

        result = _recorded(checkpoint)
        if result is None or result.ended:
            outcome.remains += [
                f"the rollback of step {step}: the record is gone" for step in checkpoint.rollbacks
            ]
            if result:
                list_end(checkpoint, progress)
                publish(checkpoint, None, progress)
            else:
                checkpoint.delete()
            return outcome

        recorder = Recorder(result, checkpoint.out, Run(nonce("recover"), "", 0), progress)
        running = [
            step.id for step in result.steps.values() if step.started and step.duration is None
        ]
        reason = "the drill's process ended early" + (
            f", during step {running[-1]}" if running else ""
        )
        recorder.event("abort", reason)
        outcome.remains += _roll_back(checkpoint, recorder)
        if checkpoint.run.exists():
            run = runs.recover_run(checkpoint.run, Registry(), progress, WAYS)
            outcome.removed += run.removed
            outcome.remains += run.remains
        if close:
            recorder.end(conclusion.conclude(result, "recovered", reason, outcome.remains))

        recorder.close()
        if close:
            list_end(checkpoint, progress)
            publish(checkpoint, None, progress)
    except K8shaError as error:
        outcome.remains.append(str(error))
    return outcome


def _recorded(checkpoint: Checkpoint) -> DrillResult | None:
    results = drill_record.load(*checkpoint.out.glob("record*.jsonl"))
    return results[-1] if results else None


def _roll_back(checkpoint: Checkpoint, recorder: Recorder) -> list[str]:
    """Runs the rollbacks of the drill file as it was at the start. Returns what could not be rolled back."""
    if not checkpoint.rollbacks:
        return []

    try:
        overrides = {
            name: ClusterSpec.model_validate_json(order)
            for name, order in checkpoint.overrides.items()
        }
        drill = files.load(checkpoint.file, overrides, copy_of_file=checkpoint.source, strict=False)
        environment = Environment(
            drill, RunFolder.join(checkpoint.run, nonce("recover")), recorder.say
        )
        try:
            # Undo the faults first, since one may have stopped the API that a rollback needs.
            environment.sweep()
            if drill.clusters:
                environment.connect()
            context = Context(environment, recorder, checkpoint, threading.Event())
            Executor(context).roll_back()
        finally:
            environment.folder.journal.close(clean=False)
    except (K8shaError, OSError) as error:
        return [f"the rollback of step {', '.join(checkpoint.rollbacks)} did not run: {error}"]
    return context.leftovers


def claim(drill: Drill, progress: Progress, *, resume: bool) -> Checkpoint | None:
    """Checks that no other run of this drill file is in the way. Raises `UsageError` if the drill
    cannot start.

    With ``resume``, rolls back the killed run and returns its checkpoint.
    """
    checkpoint = Checkpoint.of(drill.path)
    if checkpoint is None:
        if resume:
            raise UsageError(
                "this drill has no killed run to resume",
                value=str(drill.path),
                remedy="omit --resume",
            )
        return None

    if checkpoint.is_running:
        raise UsageError(
            f"this drill is running in process {checkpoint.owner.pid}",
            remedy="wait until it finishes",
        )

    if not resume:
        raise UsageError(
            "the last run of this drill was killed",
            remedy="add --resume, or run `k8sha recover` first",
        )

    result = _recorded(checkpoint)
    remedy = "run `k8sha recover`, then start the drill again"
    if result is None or result.ended:
        raise UsageError("the killed drill has no open record", remedy=remedy)
    if checkpoint.source.read_bytes() != drill.source:
        raise UsageError("the drill file has changed since the drill was killed", remedy=remedy)

    # Parsed again, because an earlier release wrote fewer keys.
    overrides = {
        name: ClusterSpec.model_validate_json(text).model_dump_json()
        for name, text in checkpoint.overrides.items()
    }
    if overrides != {name: order.model_dump_json() for name, order in drill.clusters.items()}:
        raise UsageError(
            "the killed drill ran on other clusters", remedy="give the same --cluster or --fleet"
        )

    kept = steps_to_keep(drill, result)
    for finding in conclusion.conclude(result, "recovered").findings:
        if finding.step not in kept:
            raise UsageError(
                f"a second attempt would hide a finding: {finding.text}", remedy=remedy
            )

    remains = recover(checkpoint, progress, close=False).remains
    if remains:
        raise EnvironmentFailure(
            f"the killed drill could not be rolled back: {'; '.join(remains)}", remedy=remedy
        )
    return checkpoint


def steps_to_keep(drill: Drill, result: DrillResult) -> list[str]:
    """Returns the passed steps that a resumed drill skips: those that precede the first fault or rollback and left
    nothing on a cluster. A recovery time needs an uninterrupted probe, so all later steps run again."""
    kept = []
    for location, step in drill.planned_steps():
        if step.disrupts or step.rollback:
            break

        recorded = result.steps.get(step_id(location))
        persists = step.manual or step.notify or (step.command and not drill.clusters)
        if (
            persists
            and location[0] in {"setup", "steps"}
            and recorded
            and recorded.verdict is Verdict.PASSED
        ):
            kept.append(recorded.id)
    return kept


def list_end(checkpoint: Checkpoint, progress: Progress) -> dict[str, Any] | None:
    """Adds the closed record to the index, and returns its head. A failure changes no verdict."""
    result = drill_record.load(checkpoint.out)[-1]
    try:
        head = drill_index.end(checkpoint.out, result)
    except K8shaError as error:
        progress(
            f"the index was not updated, so an evidence pack will report this drill as abandoned: {error}"
        )
        return None

    progress(index_line(head))
    return head


def publish(checkpoint: Checkpoint, drill: Drill | None, progress: Progress) -> DrillResult:
    """Writes the report and the improvements from the closed record. A failure of either changes no verdict."""
    from pytest_k8sha.drills import report

    result = drill_record.load(checkpoint.out)[-1]
    try:
        progress(f"report: {report.write(result, checkpoint.out)}")
        if drill and drill.spec.improvements:
            from pytest_k8sha.drills.continuity import follow_up

            for line in follow_up.after_drill(drill.path.parent / drill.spec.improvements, result):
                progress(line)
    except (K8shaError, OSError) as error:
        progress(f"the record is complete, but: {error}")
    finally:
        checkpoint.delete()
    return result
