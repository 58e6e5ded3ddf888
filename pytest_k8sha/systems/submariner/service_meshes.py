"""How the cross-cluster trial uses Submariner: Lighthouse resolves a name to the local cluster while it has pods."""

from pytest_k8sha.extension import ClusterFailover, MeshService, NotEvaluated, Object, ServiceMesh
from pytest_k8sha.models.network.address_ranges import cluster_reader
from pytest_k8sha.systems.submariner import GROUP
from pytest_k8sha.systems.submariner.address_ranges import membership


def _export(service: MeshService) -> Object:
    kind = service.cluster.client.discovery.by_plural("multicluster.x-k8s.io", "serviceexports")
    if kind is None:
        raise NotEvaluated(
            f"cluster {service.cluster.name} has no ServiceExport kind: service discovery is off"
        )
    return {
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": service.manifest()["metadata"],
    }


class Submariner(ServiceMesh):
    name = "Submariner"
    api_group = GROUP

    def fail_over(self, local: MeshService, remote: MeshService) -> ClusterFailover:
        (_, peers), (peer, _) = (
            membership(cluster_reader(service.cluster)) for service in (local, remote)
        )
        if peer is None or peer["spec"]["cluster_id"] not in {
            obj["spec"]["cluster_id"] for obj in peers
        }:
            raise NotEvaluated(
                f"{local.cluster.name} and {remote.cluster.name} have not joined the same broker"
            )
        return ClusterFailover(
            [_export(local)], [_export(remote)], f"{local.host}.clusterset.local"
        )


SERVICE_MESHES = [Submariner()]
