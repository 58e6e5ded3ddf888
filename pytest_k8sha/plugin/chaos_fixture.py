"""Implements the fixture `chaos` and the marker ``chaos``.

Not called ``chaos``: a module of that name would take the fixture's place in the package.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.faults.chaos import files
from pytest_k8sha.faults.chaos.abort import Abort
from pytest_k8sha.faults.chaos.runner import Trial
from pytest_k8sha.faults.probes.objective import Objective

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.faults.chaos.engines.registry import Engines
    from pytest_k8sha.faults.chaos.experiment import Experiment, Report
    from pytest_k8sha.faults.chaos.spec import ExperimentSpec
    from pytest_k8sha.faults.probes.availability import Probe
    from pytest_k8sha.rules.judge import Judge

KEYS = ("objective", "abort")


@dataclass(frozen=True)
class Wanted:
    """The arguments of a test's marker."""

    orders: tuple[ExperimentSpec, ...]
    objective: str | None
    abort: Abort | None


def read(item: Any) -> Wanted | None:
    """Reads the marker ``chaos`` of a test; returns None without one. Contacts no cluster.

    Raises `UsageError` for an invalid marker, and `FileProblems` with all validation errors in its files.
    """
    marker = item.get_closest_marker("chaos")
    if marker is None:
        return None

    unknown = sorted(set(marker.kwargs) - set(KEYS))
    if unknown:
        raise UsageError(
            "the marker chaos has no such argument", value=", ".join(unknown), allowed=KEYS
        )
    if not marker.args or not all(isinstance(name, str) for name in marker.args):
        raise UsageError("the marker chaos takes paths of experiment files", value=marker.args)

    objective = marker.kwargs.get("objective")
    abort = marker.kwargs.get("abort")
    if objective is not None:
        Objective.parse(objective)

    orders = tuple(files.load([_resolve_path(item, name) for name in marker.args]))
    return Wanted(orders, objective, Abort.parse(abort) if abort is not None else None)


def _resolve_path(item: Any, name: str) -> Path:
    """Resolves a path relative to the test file, else to the project's root folder."""
    next_to_test: Path = item.path.parent / name
    if next_to_test.exists():
        return next_to_test
    return Path(item.config.rootpath, name)


class Chaos:
    """Runs the experiments of a test; the value of the fixture `chaos`.

    They come from the marker's files, or from specs that the test builds (`pytest_k8sha.faults.chaos.spec.order`,
    `pytest_k8sha.systems.chaos_mesh.build`).

    For example::

        chaos.run(probe)  # each experiment, for its duration

        with chaos.running(probe) as live:  # a single one, during the block
            live.hold(10)
    """

    def __init__(
        self, cluster: Cluster, requested: Wanted, judge: Judge, engines: Engines, *, compare: bool
    ) -> None:
        self.cluster = cluster
        self.wanted = requested
        self._judge = judge
        self._compare = compare
        self._trial = Trial(cluster, requested.orders, requested.abort, engines=engines)

    @property
    def objective(self) -> str | None:
        """The objective of the marker, which the fixture `availability` uses by default."""
        return self.wanted.objective

    @property
    def reports(self) -> list[Report]:
        """The reports of the experiments that have run."""
        return self._trial.reports

    def run(self, probe: Probe | None = None, *orders: ExperimentSpec) -> list[Report]:
        """Runs every experiment for its duration while ``probe`` sends requests. Then waits for the service to recover,
        and checks the probe against its objective.

        With ``--k8sha-chaos-control`` the same requests are first sent without a fault, and the results are compared.
        Raises the errors of `pytest_k8sha.faults.chaos.experiment.Experiment.running`.
        """
        self._validate_probe(probe)
        self._trial.orders = self._selected(orders)
        with self._judging(probe):
            self._trial.run(probe, self._judge)
        return self.reports

    def running(
        self, probe: Probe | None = None, order: ExperimentSpec | None = None
    ) -> AbstractContextManager[Experiment]:
        """Runs ``order``, or the only experiment in the files, during a block; then continues as `run`. The abort
        condition is evaluated while the effect is verified, in ``live.hold(seconds)``, and at the end of the block."""
        self._validate_probe(probe)
        orders = self._selected((order,) if order is not None else ())
        if len(orders) != 1:
            raise UsageError(
                "chaos.running() takes exactly one experiment",
                value=len(orders),
                remedy="chaos.run()",
            )

        self._trial.orders = orders
        return self._running(orders[0], probe)

    @contextmanager
    def _running(self, order: ExperimentSpec, probe: Probe | None) -> Iterator[Experiment]:
        with self._judging(probe), self._trial.running(order, probe, self._judge) as live:
            yield live

    @contextmanager
    def _judging(self, probe: Probe | None) -> Iterator[None]:
        """Waits for the applied workloads, judges the probe after the block, and records the comparison, if any."""
        self.cluster.await_applied()
        with self._trial.judging(probe, self._judge, compare=self._compare) as metrics:
            yield

        if probe is not None and metrics:
            # A record sorts its columns by name.
            rows = [
                {
                    "figure": name,
                    "with the fault": values["fault"],
                    "without a fault": values["control"],
                }
                for name, values in metrics.items()
            ]
            self._judge.table(f"{probe.target.name}: without and with the fault", rows)

    def _validate_probe(self, probe: Probe | None) -> None:
        """Raises `UsageError` if the marker needs a probe and the test passes none, one without an objective, or one
        whose rate is too low."""
        if probe is None and (self.wanted.abort is not None or self.wanted.objective is not None):
            problem = "an objective and an abort condition need a probe"
            raise UsageError(problem, remedy="chaos.run(probe), or chaos.running(probe)")

        if probe is not None and probe.objective is None and self.wanted.objective is not None:
            problem = "the marker has an objective, and the probe has none"
            remedy = "create the probe with the fixture `availability`, which uses the objective of the marker"
            raise UsageError(problem, value=self.wanted.objective, remedy=remedy)
        if probe is not None and self.wanted.abort is not None:
            self.wanted.abort.fit(probe.rate)

    def _selected(self, orders: tuple[ExperimentSpec, ...]) -> tuple[ExperimentSpec, ...]:
        """Returns the given experiments, or else those of the marker. Raises `UsageError` if there are none."""
        selected = orders or self.wanted.orders
        if not selected:
            remedy = '@pytest.mark.chaos("partition.yaml", objective="downtime <= 5s"), or chaos.run(probe, order)'
            raise UsageError("no experiment is given", remedy=remedy)
        return selected


def chaos_of(
    item: Any, cluster: Cluster, judge: Judge, engines: Engines, *, compare: bool
) -> Chaos:
    """Returns the fixture's value. A test that runs no experiment has no subject, and is therefore inconclusive."""
    return Chaos(cluster, read(item) or Wanted((), None, None), judge, engines, compare=compare)
