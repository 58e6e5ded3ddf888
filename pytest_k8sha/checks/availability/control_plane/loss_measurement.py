"""Measures API downtime and write durability while members of the control plane are lost."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.probes.api import apiwrite
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.experiments.probes.measurement import Measurement, read_back
from pytest_k8sha.experiments.probes.objective import pace
from pytest_k8sha.experiments.probes.outage import Fault, Outage
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.stores import ConfigMapStore

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe

RATE = 5.0
"""The minimum number of writes per second."""

REQUEST_TIMEOUT = 2.0
_RECOVERY_MARGIN = 5.0


@dataclass
class LossMeasurement:
    """Injects faults into the control plane, and judges the API's downtime and the writes that it kept.

    Open `watched` once to send requests, and `lost` inside it for each fault. ``goals`` holds the
    time limits in seconds, by name. ``probe`` creates probes (`pytest_k8sha.availability`). The
    ledgers, which record every write and its answer, are stored in ``folder``.
    """

    cluster: Cluster
    judge: Judge
    namespace: str
    goals: Mapping[str, float]
    probe: Callable[..., Probe]
    folder: Path

    def experiment(
        self, name: str, action: str, *, within: Experiment | None = None, **spec: Any
    ) -> Experiment:
        """Returns an experiment that has not started, with the engine that can inject its fault."""
        manifest = experiment_spec(name, action, **spec)
        return Experiment(self.cluster, manifest, engine_for(self.cluster, manifest), within=within)

    @contextmanager
    def watched(self, goal: str, subject: str, name: str = "") -> Iterator[Probe]:
        """Runs a probe and a ledger during the block, then checks the longest downtime against the time limit, and
        verifies the ledger.

        If the block raises an error such as `NotRecovered`, both are still checked and the error is raised afterwards.
        """
        seconds = self.goals[goal]
        rate = max(RATE, pace(seconds))
        target = apiwrite(self.cluster, namespace=self.namespace)
        store = ConfigMapStore(self.cluster.client, self.namespace, timeout=REQUEST_TIMEOUT)
        ledger = Ledger.open(self.folder / f"{subject.replace(' ', '-')}.ledger")
        # A request timeout above the time limit would make the limit unverifiable.
        timeout = min(REQUEST_TIMEOUT, seconds)
        deferred_error = None
        with Measurement() as measurement:
            objective = f"longest <= {seconds:g}s"
            probe = measurement.add_probe(
                self.probe(target, rate=rate, timeout=timeout, objective=objective)
            )
            try:
                with measurement.writing(ledger, store, rate=RATE):
                    yield probe
            except K8shaError as error:
                deferred_error = error
            measurement.await_recovery(60.0)

        probe.judge(self.judge, subject, name=name, about=ObjectRef.for_name(name or subject))
        self.compare(ledger, store, subject, name)
        if deferred_error is not None:
            raise deferred_error

    def compare(self, ledger: Ledger, store: ConfigMapStore, subject: str, name: str = "") -> None:
        """Checks that every acknowledged write is still stored."""
        writes = Subject(f"acknowledged writes: {subject}", ObjectRef.for_name(name or subject))
        try:
            loss = ledger.compare(read_back(store))
        except K8shaError as error:
            self.judge.inconclusive(writes, str(error))
            return

        rule = "every acknowledged write is still stored, exactly once and unchanged"
        remedy = "make sure that etcd syncs to disk (no --unsafe-no-fsync); never start a member from an old disk"
        code = "data-altered" if loss.altered else "writes-lost"
        self.judge.that(
            loss.clean, writes, seen=str(loss), rule=rule, remedy=remedy, name=name, code=code
        )

    @contextmanager
    def lost(self, goal: str, probe: Probe, experiment: Experiment) -> Iterator[Experiment]:
        """Injects one fault during the block, and marks its injection and recovery times in the probe's samples.

        After the block, the fault is held until the service has recovered despite it, or has been down for longer than
        the time limit. Recovery caused by the member's return therefore does not count.
        """
        measurement = Measurement([probe])
        with experiment.running() as live:
            fault = measurement.mark(Fault(experiment.spec.title, *live.report.injected))
            yield live
            for error in measurement.await_recovery(self.goals[goal] + _RECOVERY_MARGIN):
                self.judge_unsteady(goal, probe.outage(), fault, error.problem)

        recovered = experiment.report.phase("recover")
        fault.undone = experiment.report.origin + (recovered.ended or recovered.began)
        self.judge.passed(
            f"{experiment.spec.title} of {experiment.report.targets[0].name}",
            experiment.report.effect,
        )

    def judge_unsteady(self, goal: str, outage: Outage, fault: Fault, observation: str) -> None:
        """Reports a service that still fails requests after the time limit. If every other request succeeds, no single
        outage is long, so the longest outage does not reveal the problem."""
        seconds = self.goals[goal]
        subject = Subject(f"steady answers after {fault.name}", ObjectRef.for_name(fault.name))
        rule = f"requests stop failing within {seconds:g} s of the loss"
        remedy = "have the load balancer health-check each member (/readyz) and remove those that do not respond"
        MeasuredDuration(
            subject, fault.name, outage.recovery_of(fault), goal, seconds, "steady again"
        ).judge(self.judge, name=fault.name, seen=observation, rule=rule, remedy=remedy)
