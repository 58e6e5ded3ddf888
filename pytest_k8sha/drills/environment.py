"""The clusters of a running drill, and the failover mechanism between them."""

from __future__ import annotations

import copy
import threading
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any

from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.clusters.cleanup.recover import sweep
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.spec import FleetSpec
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.drills.continuity.cluster_facts import NODE_CAPABILITIES
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.undo_handlers import WAYS

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.drills.drill import Drill
    from pytest_k8sha.experiments.databases.operators import Database
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment

LOCK_SECONDS = 600.0


class Environment:
    """The clusters of a drill. ``stopped_nodes`` are the (cluster, node) pairs that an experiment has stopped."""

    def __init__(self, drill: Drill, folder: RunFolder, progress: Progress) -> None:
        self.drill = drill
        self.folder = folder
        self._progress = progress
        self.clusters: dict[str, Cluster] = {}
        self.stopped_nodes: set[tuple[str, str]] = set()
        self.failover_plan = drill.failover
        self.mutexes: dict[str, threading.Lock] = defaultdict(threading.Lock)
        self._settings = Settings.from_environment()
        self._registry = Registry()
        self._provisioner = ClusterProvisioner(self._settings, self._registry, progress)
        self._example = ExitStack()
        self._locks: dict[str, ClusterLock] = {}
        self._holders: Counter[str] = Counter()

    def cluster(self, name: str) -> Cluster:
        """Returns the named cluster, or the drill's only one if ``name`` is empty."""
        return self.clusters[self.drill.cluster_name(name)]

    def databases(self, cluster: str, namespace: str) -> list[Database]:
        """Returns the databases of a namespace: those that the cluster's restore plan names, and those discovered."""
        from pytest_k8sha.experiments.backups import plan
        from pytest_k8sha.experiments.databases import operators

        path = self.drill.clusters[self.drill.cluster_name(cluster)].restore
        return operators.discover(
            self.cluster(cluster), [namespace], plan.load(path).databases if path else ()
        )

    def fleet_spec(self, name: str = "") -> FleetSpec:
        """Returns the spec of all clusters, or of the named one, with the drill's ceilings. Omits the images and
        manifests that `populate` loads."""
        bare: dict[str, Any] = {"apply": [], "images": [], "build": {}}
        orders = {
            key: order.model_copy(update={**bare, "ceiling": str(self.drill.ceiling(key))})
            for key, order in self.drill.clusters.items()
            if name in {"", key}
        }
        return FleetSpec(clusters=orders, failover=self.failover_plan)

    def provision(self) -> None:
        """Creates or attaches to the drill's clusters, and connects to them."""
        if self.drill.clusters:
            self._provisioner.provide(self.folder, self.fleet_spec())
            self.connect()

    def connect(self) -> None:
        """Opens the clusters of the run folder. Raises `EnvironmentFailure` if one is broken."""
        fleet = Fleet.open(self.folder, self._registry)
        if fleet.broken:
            raise EnvironmentFailure(
                "; ".join(f"cluster {name}: {problem}" for name, problem in fleet.broken.items())
            )
        self.clusters = dict(fleet)

    def facts(self) -> Iterator[dict[str, Any]]:
        """Yields the ``cluster`` lines of the record. Reading them verifies the identity of each cluster."""
        for name, cluster in self.clusters.items():
            capabilities = cluster.capabilities
            state = cluster.state
            counts = {key: capabilities.counts.get(key, 0) for key in ("members", "nodes")}
            # An API server that has just started is not in default/kubernetes yet.
            counts["members"] = state.options.get("members", counts["members"])
            identity = {"name": name, "version": capabilities.version, "uid": capabilities.uid}
            nodes = {
                key: value
                for key, value in capabilities.as_dict().items()
                if key in NODE_CAPABILITIES
            }
            yield {
                **identity,
                **counts,
                "node_capabilities": nodes,
                "provider": state.provider,
                "made": state.made,
                "ceiling": cluster.ceiling,
            }

    def populate(self) -> None:
        """Loads the images and manifests of each cluster, and starts the example service where the drill names it."""
        for name, order in self.drill.clusters.items():
            cluster = self.clusters[name]
            for image in dict.fromkeys([*order.build, *order.images]):
                cluster.load_image(image, order.build.get(image))
            if order.apply:
                from pytest_k8sha.experiments.connections.probing.probe_pods import image_of

                cluster.apply(manifests.load(order.apply, {"image": image_of(cluster)}))

        if self.drill.spec.failover == "example":
            from pytest_k8sha.experiments.failover.mechanisms.factory import example_service

            self._progress("starting the example service")
            example = example_service(self.clusters, self.folder.private / "example")
            self.failover_plan = self._example.enter_context(example)

    @cached_property
    def failover(self) -> DrillEnvironment:
        """The failover plan with its mechanism and clusters, opened on first use."""
        from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment

        if self.failover_plan is None:
            raise EnvironmentFailure("the example service is not running")

        clusters = self.clusters
        # The example service exits with this process, so there is nothing to undo.
        if self.drill.spec.failover == "example":
            clusters = {name: copy.copy(cluster) for name, cluster in clusters.items()}
            for cluster in clusters.values():
                cluster.journal = None

        return DrillEnvironment.open(clusters, self.failover_plan, self.folder.private)

    def journal_failback(self) -> None:
        """Records a failback to the first member in the journal, for the teardown or `k8sha recover`. Raises
        `EnvironmentFailure` if another member is active: an operator moved the service, and the drill must not undo
        that."""
        failover = self.failover
        active = failover.mechanism.status().active
        if active != failover.primary:
            remedy = commands.command("k8sha failover failback {}", failover.path)
            raise EnvironmentFailure(
                f"{active} is active, but a drill must start from {failover.primary}", remedy=remedy
            )

        failover.await_standby(calm=True)
        failover.journal_failback()

    @contextmanager
    def lock(self, cluster: Cluster) -> Iterator[ClusterLock]:
        """Holds the cluster's experiment lock, which the nested and parallel experiments of this drill share."""
        name = cluster.name
        with self.mutexes[name]:
            if not self._holders[name]:
                self._locks[name] = ClusterLock(cluster, self.drill.name, LOCK_SECONDS).__enter__()
            self._holders[name] += 1

        try:
            yield self._locks[name]
        finally:
            with self.mutexes[name]:
                self._holders[name] -= 1
                if not self._holders[name]:
                    self._locks.pop(name).__exit__(None, None, None)

    def sweep(self) -> list[str]:
        """Undoes the faults and deletes the objects in the journal. Returns the leftovers."""
        try:
            self._example.close()
            return sweep(
                self.folder.path, self._settings, self._registry, self._progress, ways=WAYS
            ).remains
        except (K8shaError, OSError) as error:
            return [str(error)]

    def teardown(self) -> list[str]:
        """Deletes everything that the drill created. Returns the leftovers."""
        remains = self.sweep()
        remains += [
            f"cluster {item.cluster}: {item.problem}"
            for item in self._provisioner.dismiss(self.folder)
        ]
        try:
            self.folder.close(clean=not remains)
        except (K8shaError, OSError) as error:
            remains.append(str(error))
        return remains
