"""Runs experiments while a probe measures a service, and compares the result with a control run without faults."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment, Phase, Report
from pytest_k8sha.experiments.probes import summary
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.traffic.driver import TrafficDriver

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults.abort import Abort
    from pytest_k8sha.experiments.faults.engine import Observation
    from pytest_k8sha.experiments.faults.engines.registry import Engines
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec
    from pytest_k8sha.experiments.probes.fault_events import FaultEvent
    from pytest_k8sha.experiments.probes.outage import Outage

MIN_CONTROL_SECONDS, MAX_CONTROL_SECONDS = 5.0, 120.0
"""Bounds for the length of the control run, in seconds."""


@dataclass
class ExperimentRunner:
    """Runs experiments on one cluster, one after another.

    ``abort`` is evaluated on the probe's samples. ``manual_abort`` is a manual abort, which works at any time.
    ``on_phase`` is called with each phase of each experiment. ``engines`` adds engines for more API groups (see
    `pytest_k8sha.experiments.faults.engines.registry.engine_for`). ``clusters`` are those that a network fault can name
    as its other side.
    """

    cluster: ConnectedCluster
    orders: Sequence[ExperimentSpec]
    abort: Abort | None = None
    manual_abort: Callable[[], Observation] | None = None
    on_phase: Callable[[ExperimentSpec, Phase], None] | None = None
    engines: Engines = field(default_factory=dict)
    clusters: Mapping[str, ConnectedCluster] = field(default_factory=dict)
    reports: list[Report] = field(default_factory=list)

    def judged(
        self, probe: Probe | None, judge: Judge, *, compare: bool, say: Callable[[str], None]
    ) -> dict[str, dict[str, Any]]:
        """Runs each experiment for its hold time, inside `judging`. Raises as `Experiment.running` does.

        With ``compare``, a control run comes first, and the result has the metrics of `compared`.
        """
        baseline = self.control(probe, judge, say) if compare and probe else None
        with self.judging(probe, judge, say):
            for experiment in self.orders:
                with self.running(experiment, probe, judge) as live:
                    live.hold(experiment.spec.hold)

        return compared(baseline, probe.outage()) if baseline and probe else {}

    def control(self, probe: Probe, judge: Judge, say: Callable[[str], None]) -> Outage:
        """Sends the probe's requests without a fault, for as long as all faults are held. If the service misses its
        objective even then, it cannot be evaluated under a fault, and ``judge`` gets an inconclusive result."""
        held = sum(experiment.spec.hold for experiment in self.orders)
        seconds = min(max(held, MIN_CONTROL_SECONDS), MAX_CONTROL_SECONDS)
        say(f"control run: the same requests without a fault, for {seconds:g} s")
        with availability(probe.target, rate=probe.rate, timeout=probe.timeout) as baseline:
            clock.pause(seconds)

        outage = baseline.outage()
        clauses = probe.objective.clauses if probe.objective else ()
        without_recovery = tuple(clause for clause in clauses if clause.figure != "recovery")
        judgements = outage.judgements(Objective(without_recovery))

        subject = ObjectRef.for_name(f"{probe.name} without a fault")
        for judgement in judgements:
            if judgement.verdict is Verdict.FAILED:
                problem = f"it misses its objective even without a fault: {judgement}"
                judge.inconclusive(subject, problem)
        if outage.broken or outage.never_up:
            judge.inconclusive(subject, outage.broken or "it never answered")

        judge.timelines.append(summary.summary(baseline, outage, subject.name, judgements))
        return outage

    @contextmanager
    def judging(
        self, probe: Probe | None, judge: Judge, say: Callable[[str], None] = lambda _: None
    ) -> Iterator[None]:
        """Wraps a block that injects faults. Afterwards, waits for the service to recover and evaluates the probe
        against its objective, also if the block fails. ``say`` receives progress messages other than phases."""
        try:
            yield
        except Exception:
            with suppress(K8shaError):  # report the first error
                self._conclude(probe, judge, say)
            raise

        self._conclude(probe, judge, say)

    def _conclude(self, probe: Probe | None, judge: Judge, say: Callable[[str], None]) -> None:
        """Waits for the service to recover and evaluates the probe. If no fault was injected, there is no verdict."""
        if probe is None:
            return
        if probe.faults:
            say("waiting for the service to recover")
            timeout = max(experiment.spec.recover_within for experiment in self.orders)
            if TrafficDriver([probe]).await_steady(timeout):
                subject = ObjectRef.for_name(f"recovery of {probe.name}")
                judge.inconclusive(
                    subject, f"it does not answer steadily: {probe.describe_latest()}"
                )

        if probe.faults and probe.objective is not None:
            probe.judge(judge)
        else:  # the timeline is still recorded
            judge.timelines.append(summary.summary(probe, probe.outage(), probe.name))

    @contextmanager
    def running(
        self, order: ExperimentSpec, probe: Probe | None, judge: Judge, *, is_block: bool = False
    ) -> Iterator[Experiment]:
        """Runs one experiment during the block (see `Experiment.announced`), and reports its phases."""
        live = Experiment(
            self.cluster,
            order,
            engine_for(self.cluster, order, self.engines, clusters=self.clusters),
            abort=self.abort.of(probe) if self.abort is not None and probe is not None else None,
            manual_abort=self.manual_abort,
            on_phase=partial(self.on_phase, order) if self.on_phase else None,
        )
        event: FaultEvent | None = None
        try:
            with live.announced(is_block=is_block) as event:
                yield live
        finally:
            self.reports.append(live.report)
            if probe:
                _mark(probe, live, event)
            judge.table(
                f"experiment {order.name}", [phase.as_dict() for phase in live.report.phases]
            )

        steady = live.report.phase("steady after").said
        judge.passed(f"experiment {order.name}", f"{live.report.effect}; undone: {steady}")


def _mark(probe: Probe, experiment: Experiment, event: FaultEvent | None) -> None:
    """Marks a fault that the probe lacks: it may not follow faults, and one without a proved effect has no event."""
    fault = event.fault if event else experiment.report.as_fault()
    if fault and fault not in probe.faults:
        probe.faults.append(fault)


def compared(quiet: Outage, hurt: Outage) -> dict[str, dict[str, Any]]:
    """Returns ``{metric: {"control": …, "fault": …}}``, from the outage of the control run (``quiet``) and of the
    run with faults (``hurt``). Times are in seconds, and rates in percent."""
    metrics: dict[str, Callable[[Outage], Any]] = {
        "error_rate %": lambda outage: outage.error_rate / 0.01,
        "downtime s": lambda outage: outage.total,
        "longest s": lambda outage: outage.longest,
        "p50 s": lambda outage: outage.latency(0.5),
        "p99 s": lambda outage: outage.latency(0.99),
    }
    return {
        name: {"control": str(of(quiet)), "fault": str(of(hurt))} for name, of in metrics.items()
    }
