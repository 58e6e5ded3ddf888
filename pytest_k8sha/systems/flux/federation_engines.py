"""Flux as a federation engine: on the hub, a Kustomization with the kubeconfig of each cluster."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.federation.git_engine import GitEngine
from pytest_k8sha.experiments.federation.hub import Placement, hub_object

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


class Flux(GitEngine):
    """The kubeconfig of a cluster is in the Secret ``ID-kubeconfig``, in the namespace of the GitRepository."""

    name = "flux"
    marks = ("kustomize.toolkit.fluxcd.io/",)
    hub_resource = "kustomizations.kustomize.toolkit.fluxcd.io"

    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        source = self.source
        order = list(self.clusters)
        namespace = source.namespace or "flux-system"
        manifests = []
        for cluster in placement.clusters:
            spec = {
                "interval": "1m",
                "prune": True,
                "sourceRef": {"kind": "GitRepository", "name": source.repository},
                "path": source.path,
                "kubeConfig": {"secretRef": {"name": f"{self.id_of(cluster)}-kubeconfig"}},
                "targetNamespace": self.namespace,
                "patches": self.patches(objects, placement, cluster),
            }
            name = f"{self.namespace}-{order.index(cluster)}"
            manifests.append(
                hub_object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", name, namespace, spec)
            )
        return manifests


FEDERATION_ENGINES = [Flux]
