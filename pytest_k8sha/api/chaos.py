"""`Chaos`, which runs experiment files in a test: the value of the fixture `chaos`, and of `Cluster.chaos`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.assertions.blocks import must_enter
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.faults import files
from pytest_k8sha.experiments.faults.blocks.experiment_scope import ExperimentScope
from pytest_k8sha.experiments.faults.experiment import require_ceiling
from pytest_k8sha.experiments.faults.namespaces import target_namespaces
from pytest_k8sha.experiments.faults.preflight import NoTargets
from pytest_k8sha.experiments.faults.runner import ExperimentRunner, compared
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, OpenEndedSpec
from pytest_k8sha.experiments.faults.variables import filled_texts
from pytest_k8sha.experiments.probes.availability import Probe
from pytest_k8sha.experiments.probes.fault_events import observers
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.traffic.driver import FaultFollower
from pytest_k8sha.experiments.traffic.users import TrafficStats

if TYPE_CHECKING:
    from pytest_k8sha.api.running_test import RunningTest
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.faults.experiment import Experiment, Report

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

Source = str | Path | ExperimentSpec


def chaos_on(cluster: ConnectedCluster, test: RunningTest) -> Chaos:
    """Returns what runs the experiments of the running test on one cluster."""
    key = (cluster.name, cluster.bound_namespace)
    chaos: Chaos = test.chaos.by_cluster.setdefault(key, Chaos(cluster, test))
    return chaos


def resolve_path(folders: Sequence[Path], name: str | Path) -> Path:
    """Returns the path in the first folder that has the file, or else in the last one."""
    paths = [folder / name for folder in folders]
    return next(filter(Path.exists, paths), paths[-1])


def running_probes() -> list[Probe]:
    """Returns the probes of the running traffic, and those that the test has started itself."""
    followers = [observer for observer in observers() if isinstance(observer, FaultFollower)]
    return [probe for follower in followers for probe in follower.driver.probes]


class Chaos:
    """Runs Chaos Mesh manifests and other experiment files in the test's namespace; the value of the fixture `chaos`.

    Each fault is marked on the running traffic and writes.

    For example::

        with cluster.traffic("service/shop", objective="downtime <= 2s"):
            chaos.run("pod-kill.yaml")

    With Chaos Mesh, the target pods are chosen by the seed, and pinned in ``selector.pods``. The preflight also checks
    the ``target`` pods of a partition. If both sides match the same pods, the ``target`` is picked among those that the
    first side has left. Nothing is created if the controller is down, filters out the namespace or lacks permissions,
    or if it would hang on a pod. A field of Chaos Mesh 1.x is an error. The result is inconclusive if the fault hit
    another pod, or its target was replaced in the meantime.

    A fault is held from when its effect is first measured. Without ``k8sha.dev/hold`` or a ``duration``, it is undone
    at that moment. Chaos Mesh gets a duration that is one minute longer, or eleven in a test, so that it only ends the
    faults that the run failed to end.

    A Workflow is held until its template deadlines have ended all faults, and a longer hold is rejected. A Schedule is
    wrapped in a Workflow with a deadline. If it would fire too late to be verified, its experiment runs once, at once.
    These deadlines are not extended for the traffic to recover. A pod-kill in a Schedule selects its pod on each run,
    so the preflight predicts only the number of pods.

    If deleting the object does not end the fault in time, the run takes these steps, which the phase ``recover`` of the
    report lists:

    - It annotates the object, so that the controller reconciles it again, and then removes the finalizer.
    - It removes the remaining entries from ``Pod{Network,IO,Http}Chaos``, and restores the images of failed pods.
    - It evicts each affected pod that is serving, and deletes the others. A pod is reported and left in place if no
      controller would replace it, or if its PodDisruptionBudget blocks the eviction.

    Without a running controller, the run waits up to 90 s for one, and releases the Lease of one that was killed.
    """

    def __init__(self, cluster: ConnectedCluster, test: RunningTest) -> None:
        """Only `chaos_on` calls this.

        :meta private:
        """
        self.cluster = cluster
        self.requested = wanted = test.chaos.wanted
        self._test = test
        self._state = test.chaos
        self._judge = test.judge
        self._runner = ExperimentRunner(
            cluster, wanted.orders, wanted.abort, engines=test.chaos.engines
        )

    @property
    def objective(self) -> str | None:
        """The objective of the marker. It applies to the test's traffic, and is the default of `availability`."""
        return self.requested.objective

    @property
    def reports(self) -> list[Report]:
        """The reports of the experiments that have run."""
        return self._runner.reports

    def run(
        self,
        probe: str | Path | ExperimentSpec | Probe | TrafficStats | None = None,
        *further: str | Path | ExperimentSpec,
        namespace: str = "",
        **variables: str | float,
    ) -> list[Report]:
        """Runs the experiments of the given files, or else those of the marker, each for its duration::

            chaos.run("pod-kill.yaml")

        Paths are relative to the test file, else to the rootdir. ``namespace`` replaces the test's namespace, and
        ``variables`` fill in ``${name}``. Raises `Inconclusive` if a fault had no effect or cannot be injected.
        """
        own_probe, sources = _split_arguments(probe, further)
        self._validate_probe(own_probe or self._running_probe())

        with self._never_skipped():
            experiments = self._experiments(sources, namespace, variables)
            with self._judging(experiments, own_probe) as measuring:
                for experiment in experiments:
                    with self._injected(experiment, measuring, is_block=False) as live:
                        live.hold(experiment.spec.hold)
        return self.reports

    def running(
        self,
        probe: str | Path | ExperimentSpec | Probe | TrafficStats | None = None,
        order: str | Path | ExperimentSpec | None = None,
        *,
        namespace: str = "",
        **variables: str | float,
    ) -> AbstractContextManager[Experiment]:
        """Like `run`, but keeps a single experiment in effect during a block, whatever its duration::

            with chaos.running("partition.yaml") as live:
                live.hold(10)

        The marker's abort condition is evaluated in ``live.hold(seconds)``, and at the end of the block.

        With Chaos Mesh, ``live.engine.pause()`` and ``resume()`` suspend and resume a lasting fault, and wait until the
        measurement confirms it. The duration keeps running during a pause.
        """
        own_probe, sources = _split_arguments(probe, () if order is None else (order,))
        self._validate_probe(own_probe or self._running_probe())
        return must_enter("chaos.running", self._running(own_probe, sources, namespace, variables))

    @contextmanager
    def _running(
        self,
        probe: Probe | None,
        sources: Sequence[Source],
        namespace: str,
        variables: Mapping[str, object],
    ) -> Iterator[Experiment]:
        with ExitStack() as stack:
            with self._never_skipped():
                experiments = self._experiments(sources, namespace, variables)
                if len(experiments) != 1:
                    raise UsageError(
                        "chaos.running() takes exactly one experiment",
                        value=len(experiments),
                        remedy="use chaos.run(), or combine the faults in a Workflow",
                    )

                measuring = stack.enter_context(self._judging(experiments, probe))
                # With a probe as its argument, the block alone decides how long the fault lasts.
                injected = self._injected(experiments[0], measuring, is_block=probe is None)
                live = stack.enter_context(injected)
            yield live

    @contextmanager
    def _injected(
        self, experiment: ExperimentSpec, probe: Probe | None, *, is_block: bool
    ) -> Iterator[Experiment]:
        """Runs one experiment during the block, and then while the traffic recovers and the writes are read back."""
        # If the engine ended the fault meanwhile, that would look like a recovery.
        open_ended = OpenEndedSpec.model_construct(**dict(experiment))

        with self._runner.running(open_ended, probe, self._judge, is_block=is_block) as live:
            self._state.injected.add(experiment.name)
            self._say(f"the experiment {experiment.name} has hit {listed(live.report.targets)}")
            yield live

    @contextmanager
    def _never_skipped(self) -> Iterator[None]:
        """Makes a user's test inconclusive if its cluster cannot inject the fault. A skip would keep CI green."""
        require_ceiling(self.cluster)  # the ceiling is the user's own choice, so that is a skip
        try:
            yield
        except NoTargets as error:
            if not any(map(target_namespaces, self._runner.orders)):
                raise
            remedy = (
                "apply the workload first, and check the selector; "
                "for pods outside the test's namespace, write chaos.run(FILE, namespace=…)"
            )
            raise NoTargets(self.reports[-1].name, error.reasons, remedy=remedy) from None
        except NotEvaluated as error:
            attempt = self._test.attempt
            if attempt is None or attempt.spec:
                raise
            attempt.judged = True  # otherwise every error of an ordinary test counts as a failure
            raise Inconclusive(str(error)) from None

    @contextmanager
    def _judging(
        self, experiments: Sequence[ExperimentSpec], own_probe: Probe | None
    ) -> Iterator[Probe | None]:
        """Yields the probe for the abort condition. One that the test has passed is judged after the block; running
        traffic judges itself."""
        self._runner.orders = experiments
        self._runner.clusters = {cluster.name: cluster for cluster in self._test.clusters}
        probe = own_probe or self._running_probe()
        self._validate_probe(probe)

        baseline = None
        if self._state.compare and probe:
            baseline = self._runner.control(probe, self._judge, self._say)
        if self._test.attempt and (own_probe or baseline):
            self._test.attempt.judged = True  # both give findings, and raise nothing

        with self._runner.judging(own_probe, self._judge):
            yield probe

        if probe and baseline:
            # A record sorts its columns by name.
            rows = [
                {
                    "figure": name,
                    "with the fault": values["fault"],
                    "without a fault": values["control"],
                }
                for name, values in compared(baseline, probe.outage()).items()
            ]
            self._judge.table(f"{probe.target.name}: without and with the fault", rows)

    def _running_probe(self) -> Probe | None:
        """Returns the latest running probe that enforces the marker's objective, if there is one."""
        required = Objective.parse(self.objective).clauses if self.objective else ()
        for probe in reversed(running_probes()):
            clauses = probe.objective.clauses if probe.objective else ()
            if all(clause in clauses for clause in required):
                return probe
        return None

    def _validate_probe(self, probe: Probe | None) -> None:
        """Raises `UsageError` if the marker needs a probe and there is none, one without an objective, or one whose
        rate is too low."""
        if probe is None and (
            self.requested.abort is not None or self.requested.objective is not None
        ):
            raise UsageError(
                "no traffic measures the objective or the abort condition of the marker chaos",
                remedy='run the experiment inside `with cluster.traffic("service/NAME"):`',
            )

        if probe is not None and probe.objective is None and self.requested.objective is not None:
            problem = "the marker has an objective, and the probe has none"
            remedy = "create the probe with the fixture `availability`, which uses the objective of the marker"
            raise UsageError(problem, value=self.requested.objective, remedy=remedy)
        if probe is not None and self.requested.abort is not None:
            self.requested.abort.fit(probe.rate)

    def _experiments(
        self, sources: Sequence[Source], namespace: str, variables: Mapping[str, object]
    ) -> list[ExperimentSpec]:
        """Returns the given experiments, or else those of the marker, in the namespaces in which they will run."""
        namespace = namespace or self.cluster.bound_namespace
        may_stay = self._state.has_fixture and not sources and not namespace
        sources = sources or self.requested.paths or self.requested.orders
        if not sources:
            raise UsageError("no experiment is given", remedy='chaos.run("pod-kill.yaml")')

        paths = {
            source: resolve_path(self._test.folders, source)
            for source in sources
            if not isinstance(source, ExperimentSpec)
        }
        texts = filled_texts(
            list(paths.values()), variables, lambda: namespace or self.cluster.namespace
        )
        loaded = {path: files.load_for_test({path: text}) for path, text in texts.items()}

        used = self._test.ready_namespaces(self.cluster)
        scope = ExperimentScope.of(self.cluster, self._runner.engines, used)

        experiments = []
        for source in sources:
            if isinstance(source, ExperimentSpec):  # the test's code has chosen its namespace
                experiments.append(scope.place(source, namespace) if namespace else source)
                continue

            for written in loaded[paths[source]]:
                placed = (
                    scope.place_if_matching(written)
                    if may_stay
                    else scope.place(written, namespace)
                )
                self._report_outside(placed, set(scope.outside(placed)) - {namespace})
                experiments.append(placed)

        return [scope.with_accepted_risks(experiment) for experiment in experiments]

    def _report_outside(self, experiment: ExperimentSpec, namespaces: set[str]) -> None:
        if namespaces:
            self._say(
                f"the experiment {experiment.name} selects pods outside the test, "
                f"in the namespace {', '.join(sorted(namespaces))}"
            )

    def _say(self, text: str) -> None:
        self._test.say(f"{self.cluster.name}: {text}")


def _split_arguments(first: object, others: Sequence[object]) -> tuple[Probe | None, list[Source]]:
    """Returns the probe and the experiments among the arguments of `Chaos.run`."""
    probe = first if isinstance(first, Probe) else None
    # Running traffic learns of each fault anyway.
    is_source = first is not None and not isinstance(first, Probe | TrafficStats)

    sources: list[Source] = []
    for argument in [first, *others] if is_source else others:
        if not isinstance(argument, str | Path | ExperimentSpec):
            raise UsageError(
                "an experiment is given as the path of its file",
                value=type(argument).__name__,
                remedy='chaos.run("pod-kill.yaml", "partition.yaml")',
            )
        sources.append(argument)
    return probe, sources
