"""Runs one fault against its targets, within a blast radius, in timed phases.

    preflight → steady before → inject → prove → hold → recover → steady after

This module decides the order, the deadlines and the result. The engine (`engine.ChaosEngine`) does the work of each
phase. If the effect of the fault cannot be measured, the experiment is inconclusive. The fault is always undone.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.faults import InjectedFault
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    Inconclusive,
    K8shaError,
    NotEvaluated,
    WaitTimeout,
)
from pytest_k8sha.core.model import Impact, ObjectRef
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import ChaosEngine, Observation, Plan, Target
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.probes import fault_events
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

RECHECK_TIMEOUT = 15.0
"""Seconds allowed for confirming that the fault is still in effect before it is undone. A failed measurement is
retried; one that shows that the fault has ended is final."""

ABORT_POLL_INTERVAL = 0.5
"""Seconds between evaluations of the abort condition while a fault is held."""

SETTLE = 60.0
"""Seconds to wait for the steady state before a fault, because another test may just have ended."""

_LOCK_MARGIN = 120.0
"""Seconds added to the lock's duration, beyond the timeouts of all phases."""


class Aborted(Inconclusive):
    """The abort condition was met or had no data. The fault was undone."""


class Blocked(K8shaError, AssertionError):
    """The cluster's configuration prevents the operation, as when a PodDisruptionBudget blocks a drain permanently.
    That is a failure, not an inconclusive result."""

    exit_code = 1


class NotRecovered(EnvironmentFailure):
    """The fault could not be undone, or the steady state did not return. The message lists every reason."""


@dataclass
class Phase:
    """One phase, timed in seconds from the start of the experiment.

    ``ok`` is None until it has a result. ``said`` describes that result, or the error.
    """

    name: str
    began: float
    ended: float | None = None
    ok: bool | None = None
    said: str = ""

    def as_dict(self) -> dict[str, Any]:
        ended = None if self.ended is None else round(self.ended, 3)
        return {
            "phase": self.name,
            "began": round(self.began, 3),
            "ended": ended,
            "ok": self.ok,
            "said": self.said,
        }


@dataclass
class Report:
    """The result of an experiment. Phase times are relative to ``origin``, which is on the monotonic clock."""

    name: str
    title: str
    targets: tuple[Target, ...] = ()
    notes: dict[str, str] = field(default_factory=dict)
    phases: list[Phase] = field(default_factory=list)
    origin: float = field(default_factory=clock.now)
    exact_injection: tuple[float, float] | None = None
    """What the engine knows about `injected`."""

    def phase(self, name: str) -> Phase:
        """Returns the phase with this name. Raises KeyError if it was not reached."""
        for phase in self.phases:
            if phase.name == name:
                return phase
        raise KeyError(name)

    @property
    def injected(self) -> tuple[float, float]:
        """When the injection began and ended, on the monotonic clock."""
        if self.exact_injection:
            return self.exact_injection

        phase = self.phase("inject")
        ended = phase.began if phase.ended is None else phase.ended
        return self.origin + phase.began, self.origin + ended

    @property
    def effect(self) -> str:
        """The evidence that the fault took effect."""
        return self.phase("prove").said

    def as_fault(self) -> Fault | None:
        """Returns the experiment as a fault for a probe's timeline; None if it never reached the injection.

        The fault began between the start of the injection and the verification of its effect. It ended with the
        recovery phase.
        """
        if not any(phase.name == "inject" for phase in self.phases):
            return None

        began, _ = self.injected
        in_effect = self._end_of("prove")
        if in_effect is None:
            in_effect = self._end_of("inject")
        return Fault(f"{self.name}: {self.title}", began, in_effect, self._end_of("recover"))

    def _end_of(self, name: str) -> float | None:
        """Returns when a phase ended, on the monotonic clock; None if it has not."""
        for phase in self.phases:
            if phase.name == name and phase.ended is not None:
                return self.origin + phase.ended
        return None

    def as_dict(self) -> dict[str, Any]:
        return {
            "experiment": self.name,
            "title": self.title,
            "targets": [str(target) for target in self.targets],
            "notes": dict(self.notes),
            "phases": [phase.as_dict() for phase in self.phases],
        }


_running: ContextVar[tuple[Experiment, ...]] = ContextVar("running_experiments", default=())
"""The experiments in whose blocks this thread is. Those of other threads run beside them, and end in any order."""


def running_on(cluster: ConnectedCluster) -> list[Experiment]:
    """Returns the experiments on a cluster that enclose the caller, the outermost first."""
    return [experiment for experiment in _running.get() if experiment.cluster.name == cluster.name]


class Experiment:
    """Runs one fault on one cluster: chooses its targets, injects it, measures its effect, and undoes it::

        spec = experiment_spec("lose-etcd", "kill", members={"component": "etcd", "count": 1})
        with Experiment(cluster, spec, engine_for(cluster, spec)).running():
            cluster.resource("v1", "Namespace").list()  # the API still answers

    ``steady`` is checked in addition to the engine's steady state. ``abort`` must have data and be false before the
    injection. After that, the fault is undone as soon as ``abort`` is true or has no data. ``manual_abort`` is a manual
    abort, which works at any time. ``on_phase`` is called when each phase begins and ends.

    ``folder`` holds the lock files, and defaults to the user's state folder. Experiments nest: one that
    starts in the block of another shares its lock. In another thread, it needs that lock or experiment as ``within``.
    Without ``encloses``, the experiments in its block wait for their steady state as if they were alone.

    A file lock excludes other processes on this machine, and the Lease ``kube-system/k8sha-experiment`` excludes other
    machines. Another run can take the Lease only if its holder was suspended for longer than all phase deadlines plus
    four minutes.
    """

    def __init__(
        self,
        cluster: ConnectedCluster,
        spec: ExperimentSpec,
        engine: ChaosEngine,
        *,
        steady: Callable[[], Observation] | None = None,
        abort: Callable[[], Observation] | None = None,
        manual_abort: Callable[[], Observation | None] | None = None,
        on_phase: Callable[[Phase], None] | None = None,
        folder: Path | None = None,
        within: Experiment | ClusterLock | None = None,
        encloses: bool = True,
    ) -> None:
        self.cluster = cluster
        self.spec = spec
        self.engine = engine
        self._steady = steady
        self._abort = abort
        self._manual_abort = manual_abort
        self._on_phase = on_phase
        self._folder = folder
        self._within = within
        self._encloses = encloses
        self._undone_early = False
        self._plan: Plan | None = None
        self._enclosing: Experiment | None = None
        """The experiment in whose block this one runs."""
        self._was_steady = False
        self._nested: list[Experiment] = []
        """The experiments that ended inside this one without their steady state. It is due after the outermost."""
        self.report = Report(spec.name, spec.title)

    @property
    def lasts(self) -> bool:
        """Whether the running fault stays until it is undone. A killed pod is replaced without that."""
        return self._plan is not None and self.engine.lasts(self._plan)

    def preflight(self) -> Plan:
        """Resolves the targets, checks the risks, and returns the plan. Changes nothing.

        Raises `experiments.faults.preflight.Refused` with every reason, or `NotEvaluated` if the impact ceiling
        is below *disrupt*.
        """
        require_ceiling(self.cluster)
        spec = self.spec.spec
        candidates = self.engine.resolve(self.spec)
        targets = preflight.choose(candidates.targets, spec.choice, spec.seed)

        of_engine = self.engine.risks(self.spec, targets)
        risks = {name: list(consequences) for name, consequences in of_engine.items()}
        risks["foreign"] = self._foreign_risks([*targets, *candidates.beside])
        return preflight.plan(self.spec, candidates, risks, targets)

    def _foreign_risks(self, modified: list[Target]) -> list[str]:
        """Reports the objects for which k8sha created neither the cluster nor the namespace."""
        if self.cluster.state.made:
            return []

        risks = []
        for target in dict.fromkeys(modified):
            is_own = target.namespace and self.cluster.guard.owns(target.namespace)
            if not is_own:
                risks.append(f"{target} was not created by k8sha")
        return risks

    def run(self) -> Report:
        """Runs all phases, and holds the fault for the time that the spec gives."""
        with self.running() as experiment:
            experiment.hold(self.spec.spec.hold)
        return self.report

    @contextmanager
    def running(self) -> Iterator[Experiment]:
        """Injects and verifies the fault before the block, and undoes it afterwards.

        Raises `NotEvaluated`, `Refused` or `Locked` before anything is changed. Raises `Inconclusive` if the cluster
        was not steady, no effect was measured, or the effect did not last; `Blocked` if a drain cannot finish; and
        `NotRecovered` with all errors of the recovery.
        """
        self.report = Report(self.spec.name, self.spec.title)
        self._undone_early = False
        self._nested = []
        enclosing = running_on(self.cluster)
        self._enclosing = enclosing[-1] if enclosing else None
        require_ceiling(self.cluster)  # before the lock, because creating it changes the cluster

        with self._lock():
            plan = self._plan = self._run_preflight()
            self._wait_until_injectable()

            # From here on, the fault is undone whatever happens: a failed injection may have changed something too.
            first_error: BaseException | None = None
            if self._encloses:
                _running.set((*_running.get(), self))
            try:
                self._inject(plan)
                self._prove(plan)
                with self._phase("hold"):
                    yield self
                    self._check_fault_lasted(plan)
            except BaseException as error:
                first_error = error
                raise
            finally:
                _running.set(tuple(each for each in _running.get() if each is not self))
                self._undo(plan, first_error)

    @contextmanager
    def announced(
        self, name: str = "", *, is_block: bool = True
    ) -> Iterator[fault_events.FaultEvent]:
        """Like `running`, and puts the fault on the timelines of the running measurements, under ``name``. After the
        block, the fault stays until they have seen the service recover, or miss its objective.

        Without ``is_block``, the fault has a duration of its own.

        :meta private:
        """
        spec = self.spec.spec
        name = name or f"{self.spec.name}: {self.spec.title}"
        loses_cluster = spec.cluster is not None and spec.action == "freeze"
        announcement = fault_events.announced(self.cluster.name, name, loses_cluster=loses_cluster)
        with announcement as event, self.running():
            event.lasts = self.lasts
            event.is_block = is_block
            event.is_graceful = spec.is_graceful

            # A controller injects a manifest, and the evictions follow a cordon, some time after our request.
            began, ended = self.report.injected
            is_deferred = spec.manifest is not None or spec.action == "drain"
            event.injected(began, clock.now() if is_deferred else ended)
            try:
                yield event
                event.before_undo()
            finally:
                event.fault.undone = clock.now()

    def _run_preflight(self) -> Plan:
        with self._phase("preflight") as phase:
            plan = self.preflight()
            self.report.targets = plan.targets
            self.report.notes = dict(plan.notes)

            notes = [f"{risk}: {note}" for risk, note in plan.notes.items()]
            phase.said = "; ".join([plan.names, *notes])
        return plan

    def _wait_until_injectable(self) -> None:
        with self._phase("steady before") as phase:
            steady = self._wait_for(self._can_inject, SETTLE, "the steady state before the fault")
            phase.said = steady.seen
            if self._may_be_unsteady:
                self._was_steady = self.engine.steady(self.spec).holds is True

    def _inject(self, plan: Plan) -> None:
        with self._phase("inject") as phase:
            times = self.engine.inject(plan)
            self.report.exact_injection = times if isinstance(times, tuple) else None
            phase.said = f"{self.spec.title}: {plan.names}"

    def _prove(self, plan: Plan) -> None:
        """Waits until the effect is measured. Without that, a service would pass a fault that never happened."""
        with self._phase("prove") as phase:
            observe = partial(self._observe_effect, plan)
            effect = self._wait_for(observe, self.spec.spec.prove_within, "the effect of the fault")
            if effect.blocked:
                raise Blocked(effect.seen)
            phase.said = effect.seen

        # Any other target, such as a member of the control plane, concerns the whole cluster.
        targets = [target.ref for target in plan.targets if target.kind in {"Pod", "Node"}]
        self.cluster.injected_faults.append(InjectedFault(targets))

    @contextmanager
    def judged(self, judge: Judge) -> Iterator[Experiment]:
        """Like `running`, but reports a failed recovery to ``judge`` instead of raising it. The caller can then still
        report a pod that never came back, and the errors that clients saw."""
        try:
            with self.running():
                yield self
        except NotRecovered as error:
            judge.inconclusive(ObjectRef.for_name(f"experiment {self.spec.name}"), str(error))

    def hold(self, seconds: float) -> None:
        """Keeps the fault in place for ``seconds``. Raises `Aborted` if the abort condition is true or has no data."""
        deadline = clock.Deadline(seconds)
        while True:
            self._check_abort()
            if deadline.passed:
                return
            clock.pause(min(ABORT_POLL_INTERVAL, deadline.left))

    def mark_undone(self) -> None:
        """Records that the block undid all or part of the fault, which skips the final check that it is still in
        effect."""
        self._undone_early = True

    def _check_abort(self) -> None:
        """Raises `Aborted` after a manual abort, or if the abort condition is true or has no data."""
        self._check_manual_abort()
        condition = None if self._abort is None else self._abort()
        if condition is None:
            return

        if condition.holds is None:
            raise self._aborted(f"no data: {condition.seen}")
        if condition.holds is not False:
            raise self._aborted(f"the abort condition is met: {condition.seen}")

    def _check_manual_abort(self) -> None:
        if self._manual_abort is None:
            return

        request = self._manual_abort()
        if request is not None and request.holds is True:
            raise self._aborted(request.seen)

    def _aborted(self, why: str) -> Aborted:
        when = "before its injection"
        if any(phase.name == "inject" for phase in self.report.phases):
            when = f"{clock.now() - self.report.injected[0]:.1f} s after its injection began"
        return Aborted(f"{self.spec.name} was aborted {when}: {why}")

    def _observe_effect(self, plan: Plan) -> Observation:
        self._check_abort()
        return self.engine.observe(plan)

    def _lock(self) -> AbstractContextManager[object]:
        if self._within is not None:
            return nullcontext()

        spec = self.spec.spec
        duration = SETTLE + spec.prove_within + spec.hold + spec.recover_within + _LOCK_MARGIN
        return ClusterLock(self.cluster, self.spec.name, duration, folder=self._folder)

    def _is_steady(self, since: float | None = None) -> Observation:
        """Observes the steady state of the targets, the caller and the spec. The spec's queries accept only samples
        from after ``since``."""
        observations = [self._are_targets_steady()]
        if self._steady is not None:
            observations.append(self._steady())
        for query in self.spec.spec.steady_state:
            observations.append(Observation(*query.observe(since)))

        if len(observations) == 1:
            return observations[0]
        return Observation.all_of(observations)

    @property
    def _may_be_unsteady(self) -> bool:
        """Whether the targets are pods, which an enclosing fault may keep from being ready."""
        return bool(self._enclosing) and self.spec.spec.block not in {"members", "nodes", "cluster"}

    def _are_targets_steady(self) -> Observation:
        if self._may_be_unsteady:
            return Observation(holds=True, seen="an enclosing fault is in effect")

        experiments = [self, *self._nested]
        return Observation.all_of([each.engine.steady(each.spec) for each in experiments])

    def _can_inject(self) -> Observation:
        """Whether the state is steady and the abort condition is false. A degraded service gets no additional fault."""
        self._check_manual_abort()
        steady = self._is_steady()
        if self._abort is None:
            return steady

        condition = self._abort()
        is_false = None if condition.holds is None else not condition.holds
        return Observation.all_of([steady, Observation(is_false, condition.seen)])

    def _wait_for(
        self, check: Callable[[], Observation], seconds: float, condition: str
    ) -> Observation:
        """Returns the first observation that holds or is blocked. Raises `Inconclusive` if there is none in time."""
        try:
            goal = f"{condition} ({self.spec.title})"
            return eventually(
                check, what=goal, timeout=seconds, accept=_is_final, describe=lambda o: o.seen
            )
        except WaitTimeout as error:
            problem = f"{condition} was not measured within {seconds:g} s"
            raise Inconclusive(f"{self.spec.name}: {problem}: {error.last}") from error

    def _check_fault_lasted(self, plan: Plan) -> None:
        """Checks that the fault did not end early, which would invalidate the measurement. Also evaluates the abort
        condition, because the block may not have called `hold`."""
        if self._undone_early:
            return

        self._check_abort()
        if not self.engine.lasts(plan):
            return

        try:
            observation = eventually(
                lambda: self.engine.observe(plan),
                what="the fault is measured",
                timeout=RECHECK_TIMEOUT,
                accept=lambda observation: observation.holds is not None,
                describe=lambda observation: observation.seen,
            )
        except WaitTimeout as error:
            problem = "cannot confirm that the fault was still in effect"
            raise Inconclusive(f"{self.spec.name}: {problem}: {error.last}") from error

        if observation.holds is False:
            raise Inconclusive(
                f"{self.spec.name}: the fault ended before it was undone: {observation.seen}"
            )

    def _undo(self, plan: Plan, first_error: BaseException | None) -> None:
        """Runs the phases ``recover`` and ``steady after``. The second runs even if the first fails."""
        failures: list[str] = []
        steps: dict[str, Callable[[], str | None]] = {
            "recover": lambda: self.engine.recover(plan),
            "steady after": self._wait_until_steady,
        }
        for name, step in steps.items():
            try:
                with self._phase(name) as phase:
                    phase.said = step() or "done"
            except K8shaError as error:
                failures.append(f"{name}: {error}")

        if not failures:
            return

        message = f"{self.spec.name} was not recovered on cluster {self.cluster.name}: {'; '.join(failures)}"
        if first_error is not None:
            # The first error decides the verdict; the note keeps the second.
            first_error.add_note(message)
            return

        raise NotRecovered(message, remedy="`k8sha recover` undoes the faults in the journal")

    def _wait_until_steady(self) -> str:
        undone = clock.now()
        timeout = self.spec.spec.recover_within
        if self._enclosing:
            # The enclosing fault may keep the pods from returning, so only its end can tell that they do not.
            if self._may_be_unsteady and not self._returns_within(min(timeout, SETTLE)):
                self._nested.append(self)
            self._enclosing._nested += self._nested  # noqa: SLF001 - the same class
            self._nested = []

        return self._wait_for(
            lambda: self._is_steady(undone), timeout, "the steady state after the fault"
        ).seen

    def _returns_within(self, timeout: float) -> bool:
        """Waits for the steady state of the targets, if they had it before the fault."""
        return self._was_steady and wait_at_most(
            lambda: self.engine.steady(self.spec).holds is True,
            goal=f"the steady state after {self.spec.title}",
            timeout=timeout,
        )

    @contextmanager
    def _phase(self, name: str) -> Iterator[Phase]:
        """Records the block as a phase in the report, with its times and whether it raised."""
        phase = Phase(name, clock.now() - self.report.origin)
        self.report.phases.append(phase)
        self._notify(phase)
        try:
            yield phase
            phase.ok = True
        except BaseException as error:
            first_line = str(error).partition("\n")[0]
            phase.ok = False
            phase.said = first_line or type(error).__name__
            raise
        finally:
            phase.ended = clock.now() - self.report.origin
            self._notify(phase)

    def _notify(self, phase: Phase) -> None:
        if self._on_phase is not None:
            with suppress(OSError):  # a closed terminal must not prevent the recovery
                self._on_phase(phase)


def require_ceiling(cluster: ConnectedCluster) -> None:
    """Raises `NotEvaluated` if the cluster's impact ceiling allows no fault."""
    if cluster.ceiling < Impact.DISRUPT:
        raise NotEvaluated(
            f"cluster {cluster.name} has the impact ceiling {cluster.ceiling}; faults need disrupt",
            remedy="allow it for this cluster by name: …,ceiling=disrupt,uid=…",
        )


def _is_final(observation: Observation) -> bool:
    return observation.holds is True or observation.blocked
