"""Implements the experiment step, and faults that a command or a person injects."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.drills.spec import DrillStep, Location, SiteLoss, step_id
from pytest_k8sha.experiments.faults.engine import Observation, Plan
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Blocked, Experiment, Phase
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.lock import ClusterLock

PROVE_WITHIN = 60.0
"""Seconds within which a fault injected by a command or a person must cause a failed request."""


class ExperimentStep:
    """Runs an experiment step.

    The fault stays active until the service has recovered despite it. Otherwise the drill would
    measure its own cleanup as the recovery.
    """

    def __init__(self, context: Context, step: DrillStep, location: Location) -> None:
        self._context = context
        self._step = step
        self._location = location
        self._cluster = context.environment.cluster(step.cluster)
        self._fault = Fault(step.name, 0.0)
        self._removal = Fault(f"the end of '{step.name}'", 0.0)
        self._recovered = False

    def run(self, during: Callable[[], bool]) -> StepOutcome:
        """Injects the fault, and removes it. ``during`` runs the nested steps, and returns whether
        they passed.
        """
        try:
            return self._run(during)
        except Blocked as error:
            summary = "; ".join([str(error), *getattr(error, "__notes__", [])])
            return StepOutcome(summary, Verdict.FAILED, details=self._experiment.report.as_dict())

    def _run(self, during: Callable[[], bool]) -> StepOutcome:
        context = self._context
        with ExitStack() as stack:
            self._experiment = self._build(
                stack.enter_context(context.environment.lock(self._cluster))
            )
            # One injection at a time, so that each preflight sees what parallel steps have broken.
            with context.environment.mutexes[self._cluster.name]:
                stack.enter_context(self._experiment.running())

            context.experiments.append(self._experiment)
            stack.callback(context.experiments.remove, self._experiment)
            hold = clock.Deadline(context.drill.hold(self._location, self._step))
            if during():
                context.wait(lambda: False, hold.left)
                self._await_recovery(hold.started)
            else:
                self._experiment.mark_undone()

        report = self._experiment.report
        return StepOutcome(report.effect, details=report.as_dict())

    def _build(self, lock: ClusterLock) -> Experiment:
        if isinstance(self._step.experiment, SiteLoss):
            from pytest_k8sha.experiments.failover.scenarios import cluster_faults

            part = cluster_faults.PARTS[self._step.experiment.lose]
            loss: Experiment = self._context.environment.failover.experiment(
                self._cluster.name, part
            )
            order = loss.spec
            engine = loss.engine
        else:
            order = self._context.drill.experiments[self._location]
            engine = engine_for(self._cluster, order, clusters=self._context.environment.clusters)

        return Experiment(
            self._cluster,
            order,
            engine,
            manual_abort=self._check,
            on_phase=self._on_phase,
            within=lock,
        )

    def _check(self) -> Observation:
        """The experiment's abort condition. It never holds, but raises `Aborted` when the drill
        must stop.
        """
        self._context.check()
        return Observation(holds=False, seen="the drill is still running")

    def _await_recovery(self, since: float) -> None:
        """Waits for the service while the fault is active, if the drill has an RTO or an RPO."""
        context = self._context
        deadline = clock.Deadline(self._step.timeout)
        if not context.drill.objectives.keys() & {"rto", "rpo"}:
            return
        if isinstance(self._step.experiment, SiteLoss) and self._step.experiment.lose != "servers":
            # The lost member may serve until its lease ends; that is not a failover.
            status = context.environment.failover.mechanism.status
            if not context.wait(
                lambda: status().active != self._cluster.name or context.is_overdue(),
                deadline.left,
                0.5,
            ):
                return

        self._recovered = context.await_recovery(since, deadline.left)
        if self._recovered and (comparison := context.monitor.compare_writes(self._fault)):
            context.recorder.event("data complete", comparison, step=step_id(self._location))

    def _on_phase(self, phase: Phase) -> None:
        """Copies the experiment's progress to the monitor and the timeline. Called when a phase
        starts and when it ends.
        """
        context = self._context
        experiment = self._experiment
        now = clock.now()
        order = experiment.spec
        report = experiment.report
        identifier = step_id(self._location)
        plan = Plan(order, report.targets)
        nodes = {
            (self._cluster.name, t.name)
            for t in plan.targets
            if order.spec.nodes and order.spec.action == "stop"
        }
        if phase.name in {"inject", "prove"} and phase.ok is False:
            context.recorder.event(
                "deviation", f"the fault was not proved: {phase.said}", step=identifier
            )

        has_ended = phase.ended is not None
        match phase.name, has_ended:
            case "inject", False:
                self._fault.start, context.fault = now, self._fault
                context.monitor.mark(self._fault)
                context.environment.stopped_nodes |= nodes
                context.recorder.event(
                    "fault", f"{order.title}: {plan.names}", step=identifier, at=now
                )
            case "inject", True:
                self._fault.end = now
            case "recover", False if experiment.engine.lasts(plan):
                context.monitor.unrecovered |= not self._recovered
                self._removal.start = now
                context.monitor.mark(self._removal)
                context.monitor.removals.append(now)
            case "recover", True if self._removal.start:
                self._removal.end = now
                context.environment.stopped_nodes -= nodes
                if phase.ok:
                    context.recorder.event("fault removed", order.title, step=identifier)


def external_fault(
    context: Context, step: DrillStep, location: Location, action: Callable[[], StepOutcome]
) -> StepOutcome:
    """Runs a step with ``event: fault``. Only a failed request proves that it had an effect."""
    fault = context.fault = Fault(step.name, clock.now())
    context.monitor.mark(fault)
    context.recorder.event("fault", step.name, step=step_id(location), at=fault.start)
    outcome = action()
    fault.end = clock.now()
    within = min(step.timeout, PROVE_WITHIN)
    if outcome.verdict is not Verdict.PASSED:
        return outcome

    failure = context.wait(lambda: context.monitor.first_failure(fault.start), within)
    if failure:
        fault.end = min(fault.end, failure)
        return replace(outcome, summary=f"{outcome.summary}; requests fail")

    summary = f"the fault had no measured effect: no request failed within {within:g} s"
    return replace(outcome, summary=summary, verdict=Verdict.INCONCLUSIVE)
