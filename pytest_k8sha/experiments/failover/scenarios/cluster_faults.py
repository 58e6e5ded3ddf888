"""Cluster faults as experiments. The provider stops the control plane; the failover plan's actions stop the service and
cut the network."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pydantic import model_validator

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import ACTION
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError, NotEvaluated
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.failover.mechanisms.commands import perform
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Target
from pytest_k8sha.experiments.faults.engine import Plan as Pinned
from pytest_k8sha.experiments.faults.engines.control_plane import MembersEngine
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.selection import Choice
from pytest_k8sha.experiments.faults.spec import COMPONENTS, ExperimentSpec, Spec
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import FailoverMember, Loss

TIMEOUT = 30.0
"""Timeout in seconds for an action of the plan."""

_PROBE_TIMEOUT = 1.0


@dataclass(frozen=True)
class ClusterPart:
    """A part of a cluster that can fail: control-plane ``components``, and ``actions`` that the plan defines."""

    name: str
    title: str
    components: tuple[str, ...] = ()
    actions: tuple[str, ...] = ()


CLUSTER = ClusterPart("cluster", "the loss of the whole cluster", COMPONENTS, ("workload",))
SERVERS = ClusterPart("servers", "the loss of its API servers", ("kube-apiserver",))
WORKLOAD = ClusterPart("workload", "the loss of the service in it", actions=("workload",))
PATH = ClusterPart("path", "the loss of the network to it", actions=("path",))
ANSWERS = ClusterPart("answers", "the loss of the way back from it", actions=("answers",))


class _Spec(Spec):
    """An experiment spec that needs no target block, because the failover plan names the targets."""

    @model_validator(mode="after")
    def _validate_action(self) -> Self:  # replaces the validator of `Spec`, which has the same name
        return self

    @property
    def choice(self) -> Choice:
        # Neither a count nor a percentage limits the targets.
        return Choice(count=None, percent=None)


class TitledExperimentSpec(ExperimentSpec):
    """An experiment spec with a custom title."""

    spec: _Spec
    said: str

    @property
    def title(self) -> str:
        return self.said


class ClusterLossExperiment(Experiment):
    """An experiment that makes a part of a cluster fail."""

    engine: SiteEngine

    @property
    def fault(self) -> Fault:
        """The injection as a fault on a probe's timeline."""
        return Fault(self.spec.title, *self.engine.span)


def experiment(
    cluster: ConnectedCluster, member: FailoverMember, part: ClusterPart, folder: Path
) -> ClusterLossExperiment:
    """Returns the experiment that makes a part of a cluster fail. ``folder`` contains the plan file.

    Raises `NotEvaluated` if the plan does not define an action that the fault needs.
    """
    losses: dict[str, Loss | None] = {name: getattr(member, name) for name in part.actions}
    planned = {name: loss for name, loss in losses.items() if loss is not None}
    missing = sorted(losses.keys() - planned)
    if missing:
        problem = f"the plan does not define the {missing[0]} fault for {cluster.name}"
        raise NotEvaluated(
            problem,
            remedy=f"members.{cluster.name}.{missing[0]}: {{lose: …, restore: …, shows: …}}",
        )

    # Defining a fault in the plan counts as consent to it.
    spec = {"action": "lose", "blastRadius": "100%", "accept": ["foreign"]}
    order = TitledExperimentSpec.model_validate(
        {"metadata": {"name": f"lose-{part.name}"}, "spec": spec, "said": part.title}
    )
    return ClusterLossExperiment(cluster, order, SiteEngine(cluster, part, planned, folder))


class SiteEngine(MembersEngine):
    """Stops all targets of a part at once (see `pytest_k8sha.experiments.faults.engine.ChaosEngine`)."""

    name = "site"

    def __init__(
        self, cluster: ConnectedCluster, part: ClusterPart, losses: Mapping[str, Loss], folder: Path
    ) -> None:
        super().__init__(cluster)
        self._part = part
        self._losses = losses
        self._plan_folder = folder
        self._active: list[tuple[int, Loss]] = []  # each with the number of its journal entry
        self.span = (0.0, 0.0)
        """The start and end of the injection on the monotonic clock, excluding journal writes."""

    def resolve(self, order: ExperimentSpec) -> Candidates:  # noqa: ARG002 - part of the Protocol
        running = {
            component: self._cluster.faults.running(component)
            for component in self._part.components
        }
        # A control plane process has the number of its member. The target of a plan's action has a negative one.
        programs = [
            Target(c, f"member-{n}", member=n) for c, numbers in running.items() for n in numbers
        ]
        actions = [Target(name, self._cluster.name) for name in self._losses]
        targets = tuple(sorted([*programs, *actions]))
        return Candidates(targets, len(targets), "parts")

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:  # noqa: ARG002
        return {}  # a total outage is the purpose of the experiment

    def steady(self, order: ExperimentSpec) -> Observation:
        observations = [super().steady(order)] if self._part.components else []
        for name, loss in self._losses.items():
            responds = _responds(loss.shows)
            description = (
                f"{name} of {self._cluster.name} {'is' if responds else 'is not'} reachable"
            )
            observations.append(Observation(responds, description))

        return Observation.all_of(observations)

    def inject(self, plan: Pinned) -> None:
        for name, loss in self._losses.items():
            undo_spec = {"of": ACTION, "action": loss.restore, "folder": str(self._plan_folder)}
            number = undo.begin(
                self._cluster,
                f"{name} of {self._cluster.name}",
                undo_spec=undo_spec,
                outlives_cluster=True,
            )
            self._active.append((number, loss))

        faults = self._cluster.faults if self._part.components else None
        steps: list[Callable[[], Any]] = [
            partial(self._perform, loss.lose) for loss in self._losses.values()
        ]
        if faults is not None:
            steps += [partial(faults.kill, t.kind, t.member) for t in plan.targets if t.member >= 0]

        # In parallel, because the duration of the injection widens the error bar of the recovery time.
        moments = parallel_map(_timed, steps, workers=len(steps))
        self.span = min(start for start, _ in moments), max(end for _, end in moments)

    def observe(self, plan: Pinned) -> Observation:
        observations = [self._is_silent(target) for target in plan.targets if target.member >= 0]
        for name, loss in self._losses.items():
            responds = _responds(loss.shows)
            description = (
                f"{name} of {self._cluster.name} {'is still' if responds else 'is not'} reachable"
            )
            observations.append(Observation(not responds, description))

        return Observation.all_of(observations)

    def recover(self, plan: Pinned) -> None:
        failures = []
        for target in (target for target in plan.targets if target.member >= 0):
            try:
                self._cluster.faults.start(target.kind, target.member)
            except K8shaError as error:
                failures.append(f"{target}: {error}")

        while self._active:
            number, loss = self._active.pop()
            try:
                self._perform(loss.restore)
                undo.end(self._cluster, number)
            except K8shaError as error:
                failures.append(str(error))

        if failures:
            raise EnvironmentFailure("; ".join(failures))

    def _perform(self, action: list[str]) -> str:
        return perform(action, timeout=TIMEOUT, folder=self._plan_folder)


def _timed(step: Callable[[], Any]) -> tuple[float, float]:
    """Runs a step and returns when it started and ended. A step that writes to the journal first may return more exact
    times itself."""
    began = clock.now()
    moments = step()
    if isinstance(moments, tuple):
        return moments
    return (began, clock.now())


def _responds(url: str) -> bool:
    try:
        return http_request.ask("GET", url, timeout=_PROBE_TIMEOUT).status == 200
    except OSError:
        return False
