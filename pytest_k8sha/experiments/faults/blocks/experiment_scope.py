"""Decides in which namespace the experiment of a user's test runs, and which risks it need not accept there."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.experiments.faults.engine import CHAOS_ENGINES
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.namespaces import UNSET, moved, target_namespaces, with_fields
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.faults.engines.registry import Engines
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames


@dataclass(frozen=True)
class ExperimentScope:
    """The namespaces of one test on one cluster."""

    own_namespace: Callable[[], str]
    """Returns the test's namespace, which is created on first use."""
    used: Sequence[str]
    """The namespaces of the run that the test and its fixtures have used."""
    created_by_run: Callable[[str], bool]
    has_targets: Callable[[ExperimentSpec], bool]

    @classmethod
    def of(
        cls, cluster: ConnectedCluster, engines: Engines, namespaces: Sequence[str]
    ) -> ExperimentScope:
        """Returns the scope of a test that has used these namespaces, itself or through its fixtures."""

        def has_targets(experiment: ExperimentSpec) -> bool:
            try:
                return bool(engine_for(cluster, experiment, engines).resolve(experiment).targets)
            except Inconclusive, UsageError:
                return False  # the preflight check reports it, if the experiment runs there

        used = [name for name in dict.fromkeys(namespaces) if cluster.guard.owns(name)]
        return cls(lambda: cluster.namespace, used, cluster.guard.owns, has_targets)

    def place(self, experiment: ExperimentSpec, namespace: str = "") -> ExperimentSpec:
        """Moves the experiment of a file into ``namespace``, or else into that of the test.

        Raises `UsageError` if that would merge several namespaces, and so change what the experiment selects.
        """
        named = _application_namespaces(experiment)
        old = named if namespace else self._to_replace(experiment)
        if not old:
            is_within_test = bool(named) and named <= set(self.used)
            # The namespace of the object itself, such as chaos-testing, need not exist on this cluster.
            return moved(experiment, set(), min(named)) if is_within_test else experiment

        if not namespace and old == {UNSET}:
            return self._beside_workload(experiment, old)
        if len(_spelled_out(named)) > 1:
            raise UsageError(
                f"the experiment {experiment.name} selects pods in several namespaces, so it cannot be moved into one",
                value=", ".join(_spelled_out(named)),
                remedy="write ${namespace} for the test's namespace; to hit pods outside the test, accept the risk "
                "`foreign` in the file and pass no namespace=",
            )

        if namespace:
            return moved(experiment, old, namespace)
        return self._beside_workload(experiment, old)

    def place_if_matching(self, experiment: ExperimentSpec) -> ExperimentSpec:
        """Like `place`, but leaves an experiment as it is if only then it has targets. Tests that pass no file to
        ``chaos.run`` rely on that to hit an application that was installed with the cluster."""
        old = self._to_replace(experiment)
        if not old:
            return self.place(experiment)

        named = _spelled_out(_application_namespaces(experiment))
        if len(named) > 1 or not self.used:
            return experiment

        placed = self.place(experiment)
        if not self.has_targets(placed) and self.has_targets(experiment):
            return experiment
        return placed

    def outside(self, experiment: ExperimentSpec) -> list[str]:
        """Returns the namespaces of the targets that the run did not create."""
        named = _spelled_out(target_namespaces(experiment))
        return [name for name in named if not self.created_by_run(name)]

    def with_accepted_risks(self, experiment: ExperimentSpec) -> ExperimentSpec:
        """Allows an outage of the test's own workloads: it harms nobody, and the test is there to measure it."""
        named = target_namespaces(experiment)
        if not named or not named <= set(self.used):
            return experiment

        spec = experiment.spec
        accept = tuple(dict.fromkeys([*spec.accept, "outage", "budget"]))
        limit = spec.limit if "limit" in spec.model_fields_set else 100.0
        return with_fields(experiment, {"accept": accept, "limit": limit})

    def _to_replace(self, experiment: ExperimentSpec) -> set[str]:
        """Returns the namespaces in a file that stand for the test's."""
        named = _application_namespaces(experiment)
        if "foreign" in experiment.spec.accept:
            return named & {UNSET}
        return {name for name in named if name == UNSET or not self.created_by_run(name)}

    def _beside_workload(self, experiment: ExperimentSpec, old: set[str]) -> ExperimentSpec:
        """Moves an experiment into the test's namespace, unless its targets are in another one that the test uses,
        such as that of a module's fixture."""
        own = self.own_namespace()
        in_own = moved(experiment, old, own)
        others = [name for name in self.used if name != own]
        if not others or self.has_targets(in_own):
            return in_own

        matching = [name for name in others if self.has_targets(moved(experiment, old, name))]
        if len(matching) > 1:
            raise UsageError(
                f"the experiment {experiment.name} matches pods in several namespaces of the test",
                value=", ".join(matching),
                remedy="choose one: chaos.run(FILE, namespace=…)",
            )
        return moved(experiment, old, matching[0]) if matching else in_own


def _application_namespaces(experiment: ExperimentSpec) -> set[str]:
    """Returns the namespaces of the targets without those of the system, which are the same on every cluster."""
    # Many files name the namespace of the chaos engine, without meaning the engine's own pods.
    of_engines: set[str] = set()
    if "system" not in experiment.spec.accept:
        for system, _ in CHAOS_ENGINES.items():  # noqa: PERF102 - not a dictionary
            of_engines.update(system.namespaces)

    named = target_namespaces(experiment)
    return {name for name in named if name in of_engines or not is_system(name)}


def _spelled_out(namespaces: set[str]) -> list[str]:
    return sorted({name or "default" for name in namespaces})
