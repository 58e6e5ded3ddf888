"""The base of federation engines that deploy from Git.

A trial does not write to Git. The user commits a ConfigMap and a Deployment without content once, and the hub's objects
add the content as Kustomize patches.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, ClassVar

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.experiments.federation.engines import customize_for_cluster
from pytest_k8sha.experiments.federation.hub import Feature, HubEngine, Placement

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.federation.plan import SourcePlan


class GitEngine(HubEngine):
    """A `HubEngine` whose members deploy the plan's ``source`` with patches. It has no weights or discovery."""

    unsupported: ClassVar[Mapping[Feature, str]] = {
        "weights": "it applies fixed manifests to each cluster, and neither divides nor moves replicas",
        "discovery": "it does not export Services",
    }

    @property
    def source(self) -> SourcePlan:
        if self.plan.source is None:
            problem = (
                f"the engine {self.name} deploys from Git, and the federation plan names no source"
            )
            remedy = "commit the folder that docs/multi-cluster.md shows, and add source: {repository: …, path: …}"
            raise NotEvaluated(problem, remedy=remedy)
        return self.plan.source

    @staticmethod
    def patches(objects: Sequence[Object], placement: Placement, cluster: str) -> list[Object]:
        """Returns the Kustomize patches that turn the objects in Git into those of a cluster."""
        patches = []
        for manifest in objects:
            content = customize_for_cluster(manifest, cluster, placement.overrides)
            del content["metadata"]["namespace"]
            target = {"kind": content["kind"], "name": content["metadata"]["name"]}
            patches.append({"target": target, "patch": json.dumps(content)})
        return patches
