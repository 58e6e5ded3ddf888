"""The environment of a failover drill: the clusters, the plan, and its mechanism."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import HOME, PATCH
from pytest_k8sha.clusters.identity import distinct
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover.mechanisms.base import (
    Guarded,
    MechanismFailed,
    SwitchRefused,
)
from pytest_k8sha.experiments.failover.mechanisms.factory import mechanism
from pytest_k8sha.experiments.failover.plan import Plan, load
from pytest_k8sha.experiments.failover.scenarios import cluster_faults
from pytest_k8sha.experiments.failover.scenarios.alert_watch import AlertWatcher, watch_alerts
from pytest_k8sha.experiments.failover.scenarios.ledger_detection import missing_ledger
from pytest_k8sha.experiments.failover.scenarios.read_traffic import ReadTraffic
from pytest_k8sha.experiments.failover.scenarios.traffic import LedgerTraffic, Traffic
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.mechanisms.base import Mechanism, Status
    from pytest_k8sha.experiments.failover.scenarios.cluster_faults import ClusterPart
    from pytest_k8sha.experiments.faults.experiment import Experiment

_READY_TIMEOUT = 60.0
"""Seconds for a standby to become ready again after a fault."""


@dataclass
class DrillEnvironment:
    """What a failover scenario works with: the clusters, the plan and its mechanism.

    ``path`` is the plan file; ``folder`` holds the files that the scenarios write.

    For example::

        assert failover.mechanism.status().active == failover.primary
    """

    clusters: Mapping[str, ConnectedCluster]
    plan: Plan
    mechanism: Mechanism
    path: Path
    folder: Path

    @classmethod
    def open(
        cls, fleet: Mapping[str, ConnectedCluster], path: Path, folder: Path
    ) -> DrillEnvironment:
        """Loads the plan at ``path``.

        Raises `FileProblems` if it is invalid, and what `distinct` raises if two members may be the same cluster: a
        cluster cannot fail over to itself.
        """
        plan = load(path, fleet)
        path = path.absolute()
        clusters = {name: fleet[name] for name in plan.names}
        distinct(clusters)
        return cls(
            clusters, plan, Guarded(mechanism(plan, path.parent, clusters), clusters), path, folder
        )

    @property
    def base(self) -> Path:
        """The folder of the plan file. Paths in the plan are relative to it."""
        return self.path.parent

    @property
    def primary(self) -> str:
        """The name of the primary member."""
        return self.plan.names[0]

    @property
    def standby(self) -> str:
        """The name of the standby that takes over."""
        return self.plan.names[1]

    def experiment(self, name: str, part: ClusterPart) -> Experiment:
        """Returns the experiment that makes a part of the member ``name`` fail."""
        loss = getattr(self.plan.members[name], part.fault, None)
        planned = cluster_faults.planned_faults(name, part, loss, self.base)
        return cluster_faults.experiment(self.clusters[name], part, planned)

    @cached_property
    def read_only_reason(self) -> str:
        """Why the service gets only reads; empty if it accepts writes. Raises the same as `missing_ledger`."""
        return missing_ledger(self.plan.service, self.clusters[self.primary])

    def traffic(self) -> Traffic:
        """Returns the traffic of users, and of the clients that connect directly to the two members."""
        if self.read_only_reason:
            return ReadTraffic(self.plan, self.mechanism, self.clusters[self.primary])
        direct_urls = {
            name: url
            for name in (self.primary, self.standby)
            if (url := self.plan.members[name].url)
        }
        return LedgerTraffic(
            self.plan.service, self.clusters[self.primary], direct_urls, self.folder
        )

    def alert_watcher(self, part: ClusterPart) -> AbstractContextManager[AlertWatcher | None]:
        """Returns a watch on the plan's alerts. They apply only to the loss of a whole cluster."""
        alerts = self.plan.alerts
        if alerts and part is cluster_faults.CLUSTER:
            return watch_alerts(alerts, self.base)
        return nullcontext()

    @contextmanager
    def under_traffic(self) -> Iterator[Traffic]:
        """Runs traffic, and yields once the standby is ready under that load: one that lags cannot take over.

        Raises the same as `await_ready`.
        """
        with self._warmed_up() as traffic:
            cluster, entry = self.journal_failback()
            yield traffic
            undo.end(cluster, entry)

    def journal_failback(self) -> tuple[ConnectedCluster, int]:
        """Journals how the teardown or `k8sha recover` moves users back to the primary. Returns the entry.

        :meta private:
        """
        patched = self.plan.mechanism.object
        cluster = self.clusters[patched.cluster if patched else self.primary]
        undo_spec = {"of": PATCH if patched else HOME, "plan": str(self.path)}
        subject = f"the users of {self.primary}"
        entry = undo.begin(cluster, subject, undo_spec=undo_spec, outlives_cluster=patched is None)
        return cluster, entry

    @contextmanager
    def _warmed_up(self) -> Iterator[Traffic]:
        """Yields traffic that only the primary has served: a failover before the fault would look like split brain."""
        for _ in range(2):
            self.await_ready()
            with self.traffic() as traffic:
                stayed = self.mechanism.status().active == self.primary
                self.await_ready()
                if stayed and self.mechanism.status().active == self.primary:
                    yield traffic
                    return

        self.await_ready()
        problem = f"the service left {self.primary} twice before any fault, so a failover cannot be tested"
        remedy = f"see why the mechanism's health checks of {self.primary} fail under the drill's traffic"
        raise Inconclusive(problem, remedy=remedy)

    def await_ready(self) -> None:
        """Waits until the primary is active and a standby is ready. Fails back first if necessary.

        Raises `Inconclusive` on timeout: a failover from a broken state proves nothing.
        """
        if self.mechanism.status().active != self.primary:
            self.fail_back()
        try:
            self.await_standby(calm=True)
        except WaitTimeout as error:
            raise Inconclusive(f"a failover cannot be tested in this state: {error}") from error

    def await_standby(self, *, calm: bool) -> None:
        """Waits until a standby is ready and, with ``calm``, the failover cooldown has passed. Raises `WaitTimeout`."""

        def accept(status: Status) -> bool:
            return status.ready and (status.calm or not calm)

        condition = "another member is ready to take over"
        eventually(self.mechanism.status, what=condition, timeout=_READY_TIMEOUT, accept=accept)

    def fail_back(self) -> Failback:
        """Fails back to the primary, as the function `back` does."""
        return back(self.plan, self.mechanism)


@dataclass(frozen=True)
class Failback:
    """A failback: when the accepted command was sent, and why the mechanism refused if a switch was needed instead."""

    fault: Fault
    refused: str = ""


def back(plan: Plan, how: Mechanism) -> Failback:
    """Fails back to the primary. If the mechanism refuses for ``objectives.failback`` seconds, switches instead.

    Raises `Inconclusive` if neither command is accepted.
    """
    ordered_at = 0.0
    first = plan.names[0]

    def request_failback() -> bool:
        nonlocal ordered_at
        ordered_at = clock.now()
        how.failback()
        return True

    refusal = ""
    try:
        eventually(
            request_failback,
            what="the failback is accepted",
            timeout=plan.objectives.failback,
            growth=1.0,
        )
    except (WaitTimeout, MechanismFailed) as error:
        refusal = str(error)
        ordered_at = clock.now()
        try:
            how.switch(first)
        except (SwitchRefused, MechanismFailed) as second:
            raise Inconclusive(f"cannot fail back to {first}: {refusal}; {second}") from error

    return Failback(Fault("failback", ordered_at, clock.now()), refusal)


def home(path: Path, clusters: Mapping[str, ConnectedCluster] | None = None) -> None:
    """Fails back to the primary of the plan at ``path``, unless it is active. ``clusters`` is as for `mechanism`.

    Raises the same as `back`, and `FileProblems` and `MechanismFailed`.
    """
    plan = load(path)
    failover_mechanism = mechanism(plan, path.parent, clusters)
    if failover_mechanism.status().active != plan.names[0]:
        back(plan, failover_mechanism)
