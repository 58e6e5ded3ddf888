"""Karmada as a federation engine: resource templates with propagation and override policies."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from pytest_k8sha.experiments.federation.hub import Feature, Placement, hub_object
from pytest_k8sha.extension import HubEngine, NotEvaluated, Object, name_of, nonce
from pytest_k8sha.systems.karmada.failover import REMEDY

POLICY = "policy.karmada.io/v1alpha1"
SERVICES = "multicluster.x-k8s.io"
KEEP_ON_HUB = "namespace.karmada.io/skip-auto-propagation"
"""Without this label, a namespace goes to every member, including those that are not in the fleet."""


def _reference(obj: Object) -> Object:
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "name": name_of(obj)}


class Karmada(HubEngine):
    """The hub is the API server of the Karmada control plane, not the cluster that runs it."""

    name = "karmada"
    marks = (
        "karmada.io/",
        "propagationpolicy.karmada.io/",
        "resourcebinding.karmada.io/",
        "resourcetemplate.karmada.io/",
        "work.karmada.io/",
    )
    hub_resource = "propagationpolicies.policy.karmada.io"
    failover_remedy = REMEDY

    def registered(self) -> Iterable[str]:
        return map(name_of, self.hub.resource("cluster.karmada.io/v1alpha1", "Cluster").list())

    def status_objects(self) -> list[Object]:
        return self.hub.resource("work.karmada.io/v1alpha2", "ResourceBinding").list(self.namespace)

    def require(self, feature: Feature) -> None:
        if feature != "discovery":
            return

        kinds = [f"kind:{plural}.{SERVICES}" for plural in ("serviceexports", "serviceimports")]
        for name in self.members():
            if self.clusters[name].capabilities.missing(kinds):
                remedy = "propagate the two CRDs from the hub with a ClusterPropagationPolicy"
                raise NotEvaluated(
                    f"cluster {name} does not serve ServiceExport and ServiceImport", remedy=remedy
                )

    def render_namespace(self, namespace: Object) -> list[Object]:
        return [
            {**namespace, "metadata": {**namespace["metadata"], "labels": {KEEP_ON_HUB: "true"}}}
        ]

    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        """Returns the objects with their policies, and an export and an import for a Service that others use.

        The policies come first, so that no cluster gets an object without its overrides.
        """
        manifests = []
        for obj in objects:
            manifests += [
                *self._overrides(obj, placement),
                self._policy(obj, placement.clusters, placement),
                obj,
            ]
            if obj["kind"] == "Service" and placement.importers:
                version = f"{SERVICES}/v1alpha1"
                ports = [{"port": port["port"]} for port in obj["spec"]["ports"]]
                export = {
                    "apiVersion": version,
                    "kind": "ServiceExport",
                    "metadata": obj["metadata"],
                }
                spec = {"type": "ClusterSetIP", "ports": ports}
                imported = hub_object(version, "ServiceImport", name_of(obj), self.namespace, spec)
                manifests += [self._policy(export, placement.clusters, placement), export]
                manifests += [self._policy(imported, placement.importers, placement), imported]
        return manifests

    def render_rebalance(self, workload: Object) -> list[Object]:
        spec = {"workloads": [{**_reference(workload), "namespace": self.namespace}]}
        return [
            hub_object(
                "apps.karmada.io/v1alpha1", "WorkloadRebalancer", nonce(self.namespace), "", spec
            )
        ]

    def _select(self, *clusters: str) -> Object:
        return {"clusterNames": [self.id_of(cluster) for cluster in clusters]}

    def _policy(self, obj: Object, clusters: Sequence[str], placement: Placement) -> Object:
        """Returns the PropagationPolicy that copies an object to ``clusters``, or divides a Deployment by the
        weights."""
        scheduling: Object = {"replicaSchedulingType": "Duplicated"}
        if placement.weights and obj["kind"] == "Deployment":
            weights = [
                {"targetCluster": self._select(name), "weight": n}
                for name, n in placement.weights.items()
            ]
            scheduling = {
                "replicaSchedulingType": "Divided",
                "replicaDivisionPreference": "Weighted",
                "weightPreference": {"staticWeightList": weights},
            }

        spec = {
            "resourceSelectors": [_reference(obj)],
            "placement": {
                "clusterAffinity": self._select(*clusters),
                "replicaScheduling": scheduling,
            },
        }
        return hub_object(
            POLICY,
            "PropagationPolicy",
            f"{name_of(obj)}-{obj['kind'].lower()}",
            self.namespace,
            spec,
        )

    def _overrides(self, obj: Object, placement: Placement) -> list[Object]:
        """Returns the OverridePolicy of an object, or nothing if it is the same in all clusters."""
        rules = []
        for cluster in placement.clusters:
            patch = placement.patch(obj, cluster)
            if patch:
                steps = [{"operator": "add", "path": path, "value": value} for path, value in patch]
                rules.append(
                    {"targetCluster": self._select(cluster), "overriders": {"plaintext": steps}}
                )

        spec = {"resourceSelectors": [_reference(obj)], "overrideRules": rules}
        name = f"{name_of(obj)}-{obj['kind'].lower()}"
        if not rules:
            return []

        return [hub_object(POLICY, "OverridePolicy", name, self.namespace, spec)]


FEDERATION_ENGINES = [Karmada]
