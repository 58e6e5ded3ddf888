"""Open Cluster Management as a federation engine: a ManifestWork in the hub's namespace of each member."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, ClassVar

from pytest_k8sha.disaster_recovery.multicluster.engines import customize_for_cluster
from pytest_k8sha.disaster_recovery.multicluster.hub import hub_object
from pytest_k8sha.extension import HubEngine, name_of

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.multicluster.hub import Feature, Placement
    from pytest_k8sha.extension import Object


class OpenClusterManagement(HubEngine):
    """Uses no Placement: a ManifestWorkReplicaSet is alpha, and has no overrides."""

    name = "ocm"
    hub_resource = "manifestworks.work.open-cluster-management.io"
    unsupported: ClassVar[Mapping[Feature, str]] = {
        "weights": "a Placement selects clusters, and does not divide replicas between them",
        "discovery": "only add-ons export Services",
    }

    def registered(self) -> Iterable[str]:
        return map(name_of, self.hub.resource("cluster.open-cluster-management.io/v1", "ManagedCluster").list())

    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        works = []
        for cluster in placement.clusters:
            spec = {
                "workload": {"manifests": [customize_for_cluster(o, cluster, placement.overrides) for o in objects]}
            }
            works.append(
                hub_object(
                    "work.open-cluster-management.io/v1", "ManifestWork", self.namespace, self.id_of(cluster), spec
                )
            )
        return works


FEDERATION_ENGINES = [OpenClusterManagement]
