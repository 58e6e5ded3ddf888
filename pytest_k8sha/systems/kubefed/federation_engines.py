"""KubeFed as a federation engine: federated objects, and a ReplicaSchedulingPreference for weights."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar

from pytest_k8sha.experiments.federation.hub import Feature, Placement, hub_object
from pytest_k8sha.extension import HubEngine, Object, annotations_of, name_of

TYPES = "types.kubefed.io/v1beta1"
_SCHEDULING = "scheduling.kubefed.io/v1alpha1"


class KubeFed(HubEngine):
    """Needs a KubeFed with the scope Cluster, because the trial has its own namespace."""

    name = "kubefed"
    marks = ("kubefed.io/",)
    hub_resource = "kubefedclusters.core.kubefed.io"
    unsupported: ClassVar[Mapping[Feature, str]] = {
        "discovery": "KubeFed no longer has service discovery"
    }
    failover_remedy = (
        "enable the feature gate SchedulerPreferences in the KubeFedConfig, and lower its "
        "controllerDuration.unavailableDelay and clusterHealthCheck.period"
    )

    def registered(self) -> Iterable[str]:
        return map(name_of, self.hub.resource("core.kubefed.io/v1beta1", "KubeFedCluster").list())

    def render_namespace(self, namespace: Object) -> list[Object]:
        spec = {"placement": self._placement(self.members())}
        return [
            namespace,
            hub_object(TYPES, "FederatedNamespace", self.namespace, self.namespace, spec),
        ]

    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        manifests = []
        for obj in objects:
            kind = f"Federated{obj['kind']}"
            name = name_of(obj)
            spec: Object = {
                "template": {
                    key: obj[key] for key in obj.keys() - {"apiVersion", "kind", "metadata"}
                }
            }
            # The scheduler writes placement and overrides.
            if placement.weights and obj["kind"] == "Deployment":
                weights = {
                    self.id_of(cluster): {"weight": weight}
                    for cluster, weight in placement.weights.items()
                }
                total = obj["spec"]["replicas"]
                spread = {
                    "targetKind": kind,
                    "totalReplicas": total,
                    "rebalance": True,
                    "clusters": weights,
                }
                manifests.append(
                    hub_object(
                        _SCHEDULING, "ReplicaSchedulingPreference", name, self.namespace, spread
                    )
                )
            else:
                spec |= {
                    "placement": self._placement(placement.clusters),
                    "overrides": self._overrides(obj, placement),
                }
            manifests.append(hub_object(TYPES, kind, name, self.namespace, spec))
        return manifests

    def _placement(self, clusters: Sequence[str]) -> Object:
        return {"clusters": [{"name": self.id_of(cluster)} for cluster in clusters]}

    def _overrides(self, obj: Object, placement: Placement) -> list[Object]:
        """KubeFed drops the annotations of a template, so an override adds them."""
        overrides = []
        for cluster in placement.clusters:
            patch = placement.patch(obj, cluster)
            patch += [("/metadata/annotations", annotations_of(obj))] if annotations_of(obj) else []
            steps = [{"op": "add", "path": path, "value": value} for path, value in patch]
            overrides += (
                [{"clusterName": self.id_of(cluster), "clusterOverrides": steps}] if steps else []
            )
        return overrides


FEDERATION_ENGINES = [KubeFed]
