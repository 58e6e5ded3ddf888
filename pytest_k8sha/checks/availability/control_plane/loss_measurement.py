"""Measures API downtime and write durability while members of the control plane are lost."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.faults.trial import Trial, trial
from pytest_k8sha.experiments.probes.api import apiwrite
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.experiments.probes.objective import pace
from pytest_k8sha.experiments.writes.data_loss.stores import ConfigMapStore
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter, writing

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.outage import Fault
    from pytest_k8sha.experiments.probes.source import Source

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

    def experiment(self, name: str, action: str, **spec: Any) -> Experiment:
        """Returns an experiment that has not started, with the engine that can inject its fault."""
        manifest = experiment_spec(name, action, **spec)
        return Experiment(self.cluster, manifest, engine_for(self.cluster, manifest))

    def writing(self) -> AbstractContextManager[LedgerWriter]:
        """Writes ConfigMaps during the block, and records each answer in a new ledger."""
        store = ConfigMapStore(self.cluster.client, self.namespace, timeout=REQUEST_TIMEOUT)
        return writing(store, self.folder, rate=RATE)

    @contextmanager
    def watched(self, goal: str, subject: str, name: str = "") -> Iterator[Trial[str]]:
        """Runs a probe and a ledger during the block, then checks the longest downtime against the time limit, and
        verifies the ledger.

        If the block raises an error such as `NotRecovered`, both are still checked and the error is raised afterwards.
        """
        seconds = self.goals[goal]
        rate = max(RATE, pace(seconds))
        target = apiwrite(self.cluster, namespace=self.namespace)
        # A request timeout above the time limit would make the limit unverifiable.
        timeout = min(REQUEST_TIMEOUT, seconds)
        objective = f"longest <= {seconds:g}s"
        deferred_error = None
        with trial() as run:
            probe = run.add_probe(
                self.probe(target, rate=rate, timeout=timeout, objective=objective)
            )
            try:
                with self.writing() as writer:
                    yield run
            except K8shaError as error:
                deferred_error = error
                run.await_recovery()

        probe.judge(self.judge, subject, name=name, about=ObjectRef.for_name(name or subject))
        self.compare(writer, subject, name)
        if deferred_error is not None:
            raise deferred_error

    def compare(self, writer: LedgerWriter, subject: str, name: str = "") -> None:
        """Checks that every acknowledged write is still stored."""
        writes = Subject(f"acknowledged writes: {subject}", ObjectRef.for_name(name or subject))
        try:
            loss = writer.compare()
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
    def lost(self, goal: str, run: Trial[str], experiment: Experiment) -> Iterator[None]:
        """Injects one fault during the block.

        After the block, the fault is held until the service has recovered despite it, or has been down for longer than
        the time limit. Recovery caused by the member's return therefore does not count.
        """
        with run.inject(experiment.spec.title, experiment) as fault:
            yield
            for probe in run.await_steady(self.goals[goal] + _RECOVERY_MARGIN):
                self._judge_unsteady(goal, probe, fault)

        self.judge.passed(
            f"{experiment.spec.title} of {experiment.report.targets[0].name}",
            experiment.report.effect,
        )

    def _judge_unsteady(self, goal: str, probe: Source, fault: Fault) -> None:
        """Reports a service that still fails requests after the time limit. If every other request succeeds, no single
        outage is long, so the longest outage does not reveal the problem."""
        seconds = self.goals[goal]
        subject = Subject(f"steady answers after {fault.name}", ObjectRef.for_name(fault.name))
        rule = f"requests stop failing within {seconds:g} s of the loss"
        remedy = "have the load balancer health-check each member (/readyz) and remove those that do not respond"
        observation = f"{probe.name} does not answer steadily: {probe.describe_latest()}"
        recovery = probe.outage().recovery_of(fault)
        MeasuredDuration(subject, fault.name, recovery, goal, seconds, "steady again").judge(
            self.judge, name=fault.name, seen=observation, rule=rule, remedy=remedy
        )
