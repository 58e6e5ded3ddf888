"""Open Cluster Management as a federation engine: a ManifestWork in the hub's namespace of each member."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar

from pytest_k8sha.experiments.federation.engines import customize_for_cluster
from pytest_k8sha.experiments.federation.hub import Feature, Placement, hub_object
from pytest_k8sha.extension import HubEngine, Object, name_of

_WORK = "work.open-cluster-management.io/v1"


class OpenClusterManagement(HubEngine):
    """Uses no Placement: a ManifestWorkReplicaSet is alpha, and has no overrides."""

    name = "ocm"
    hub_resource = "manifestworks.work.open-cluster-management.io"
    resync_period = 360.0  # the agent applies each work again after four to six minutes
    unsupported: ClassVar[Mapping[Feature, str]] = {
        "weights": "a Placement selects clusters, and does not divide replicas between them",
        "discovery": "only add-ons export Services",
    }

    def registered(self) -> Iterable[str]:
        return map(
            name_of,
            self.hub.resource("cluster.open-cluster-management.io/v1", "ManagedCluster").list(),
        )

    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        works = []
        for cluster in placement.clusters:
            manifests = [
                customize_for_cluster(obj, cluster, placement.overrides) for obj in objects
            ]
            spec = {"workload": {"manifests": manifests}}
            works.append(
                hub_object(_WORK, "ManifestWork", self.namespace, self.id_of(cluster), spec)
            )
        return works


FEDERATION_ENGINES = [OpenClusterManagement]
