"""The copies of the clusters of one run."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError, NotEvaluated

if TYPE_CHECKING:
    from collections.abc import Callable

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.whatif.rehearsals import Rehearsals
    from pytest_k8sha.whatif.sweep import Sweep


class Copies:
    """Holds the `Rehearsals` of each cluster. Only the latest keeps its control plane, which needs much memory.

    ``install`` installs the programs for a copy of a cluster.
    """

    def __init__(self, install: Callable[[Cluster], None], *, with_patches: bool) -> None:
        self._install = install
        self._with_patches = with_patches
        self._installed: dict[str, K8shaError | None] = {}
        self._rehearsals: dict[str, Rehearsals] = {}

    def install(self, cluster: Cluster) -> None:
        """Installs the programs for a copy. A download that failed is not repeated; its error is raised again."""
        if cluster.name not in self._installed:
            try:
                self._install(cluster)
                self._installed[cluster.name] = None
            except K8shaError as error:
                self._installed[cluster.name] = error

        failure = self._installed[cluster.name]
        if failure:
            raise failure

    def start(self, cluster: Cluster) -> None:
        """Reads the cluster, and starts its copy in the background."""
        self.install(cluster)
        self.rehearsals(cluster).start()

    def of(self, cluster: Cluster) -> Sweep:
        """Returns the cluster's sweep, once its copy has started."""
        rehearsals = self.rehearsals(cluster)
        rehearsals.start()
        rehearsals.await_start()
        return rehearsals.sweep

    def rehearsals(self, cluster: Cluster) -> Rehearsals:
        """Returns the rehearsals of a cluster, and stops the copies of the others. The first call reads the cluster."""
        from pytest_k8sha.clusters.providers.twin import reader
        from pytest_k8sha.whatif.rehearsals import Rehearsals

        if cluster.journal is None:
            raise NotEvaluated("a copy can only be created in a run that has a journal")

        for name, other in self._rehearsals.items():
            if name != cluster.name:
                other.stop()

        if cluster.name not in self._rehearsals:
            snapshot = reader.read(cluster.snapshot, cluster.name, for_rehearsal=True)
            self._rehearsals[cluster.name] = Rehearsals(
                snapshot, cluster.journal, with_patches=self._with_patches
            )
        return self._rehearsals[cluster.name]

    def close(self) -> None:
        while self._rehearsals:
            _, rehearsals = self._rehearsals.popitem()
            rehearsals.stop()
