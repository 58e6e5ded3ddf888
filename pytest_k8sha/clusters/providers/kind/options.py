"""The options of a kind cluster: ``--k8sha-cluster east=kind,nodes=3,image=…`` or the keys of a fleet file."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, Literal

from pydantic import (
    BaseModel,
    ConfigDict,
    Field,
    field_validator,
    model_serializer,
    model_validator,
)

from pytest_k8sha.clusters.providers.kind import kubeadm_timeout
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.plan_file import WholeSeconds

PROBE_IMAGE = "registry.k8s.io/e2e-test-images/agnhost:2.63.0"
"""The agnhost of Kubernetes 1.36 (kubernetes/test/utils/image/manifest.go)."""

_SMALLEST_DISK = "256Mi"
_LARGEST_DISK = "32Gi"

_CONTROLLERS = {
    "kind": "ClusterConfiguration",
    "controllerManager": {"extraArgs": {"kube-api-qps": "400", "kube-api-burst": "800"}},
}
"""With its default of 20 requests a second, the controller manager needs seconds to create the accounts of its
controllers, and no pod starts before that. Without an apiVersion, the patch applies to each version of kubeadm."""


class KindOptions(BaseModel):
    """Keys of ``--k8sha-cluster NAME=kind[:EXISTING],…``. With ``:EXISTING`` a cluster of that name is used, and only
    ``uid``, ``engine``, ``probe-image`` and ``pull`` count."""

    model_config = ConfigDict(
        extra="forbid",
        frozen=True,
        alias_generator=lambda name: name.replace("_", "-"),
        populate_by_name=True,
    )

    nodes: int = Field(2, ge=1, le=20, description="nodes, of which the first is the control plane")
    zones: int = Field(
        3, ge=0, le=20, description="zones that the nodes are labelled with; 0 for none"
    )
    tainted: bool = Field(
        False,  # noqa: FBT003
        description="whether the control plane's node refuses ordinary pods",
    )
    image: str = Field("", description="the node image (default: kind's own)")
    kubernetes: str = Field(
        "",
        pattern=r"^(v?1\.\d+(\.\d+)?)?$",
        description="a version such as 1.34 or 1.34.3, instead of an image",
    )
    subnet: int = Field(
        0,
        ge=0,
        le=7,
        description="the range of pod addresses; clusters to connect need different ones",
    )
    disk: str = Field(
        "",
        description="a size such as 4Gi: each node keeps its volumes on a loop device of that size, for power losses",
    )
    config: str = Field(
        "", description="a file with kind's own configuration, instead of nodes, zones and tainted"
    )
    engine: Literal["", "docker", "podman", "nerdctl"] = Field(
        "",
        description="the container engine (default: KIND_EXPERIMENTAL_PROVIDER, else the first that answers)",
    )
    probe_image: str = Field(PROBE_IMAGE, description="the image of the probes that run as pods")
    pull: bool = Field(
        True,  # noqa: FBT003
        description="whether an image that is not on this machine may be pulled",
    )
    uid: str | None = Field(
        None,
        description="the uid of an existing cluster's kube-system namespace; needed for a ceiling above rehearse",
    )
    start_timeout: WholeSeconds = Field(
        300, ge=30, le=3600, description="startup timeout in seconds"
    )

    @field_validator("config")
    @classmethod
    def _exists(cls, value: str) -> str:
        if value and not Path(value).is_file():
            raise ValueError(f"there is no file {value!r}")
        return str(Path(value).absolute()) if value else value

    @field_validator("disk")
    @classmethod
    def _is_limited(cls, value: str) -> str:
        smallest, largest = quantity.parse(_SMALLEST_DISK), quantity.parse(_LARGEST_DISK)
        is_allowed = quantity.is_quantity(value) and smallest <= quantity.parse(value) <= largest
        if value and not is_allowed:
            raise ValueError(f"{value!r} is not a size from {_SMALLEST_DISK} to {_LARGEST_DISK}")
        return value

    @model_validator(mode="after")
    def _one_or_the_other(self) -> KindOptions:
        conflicting = self.model_fields_set & {"nodes", "zones", "tainted", "subnet"}
        if self.config and conflicting:
            raise ValueError(f"config cannot be combined with {', '.join(sorted(conflicting))}")
        if self.image and self.kubernetes:
            raise ValueError("image and kubernetes both set the version: give one of them")
        if self.tainted and self.nodes == 1:
            raise ValueError(
                "a single node cannot refuse ordinary pods: give more nodes, or omit tainted"
            )
        return self

    @model_serializer(mode="wrap")
    def _stored(self, serialize: Any) -> dict[str, Any]:
        """A kept cluster is reused when its stored options are equal, and those of version 0.1.0 lack these keys."""
        return {
            key: value
            for key, value in serialize(self).items()
            if value or key not in {"kubernetes", "subnet"}
        }

    def configuration(self) -> str:
        """The configuration that kind reads, for a cluster without a file of its own (JSON is YAML).

        https://kind.sigs.k8s.io/docs/user/configuration/
        """
        nodes: list[dict[str, Any]] = []
        for index in range(self.nodes):
            node: dict[str, Any] = {"role": "worker" if index else "control-plane"}
            if self.zones:
                node["labels"] = {ZONE: f"zone-{chr(ord('a') + index % self.zones)}"}
            nodes.append(node)

        nodes[0] |= kubeadm_timeout.node_patches(self.kubernetes or self.image)
        # A single node's taint is removed by kind, which wants to find it.
        if not self.tainted and self.nodes > 1:
            patch = {"kind": "InitConfiguration", "nodeRegistration": {"taints": []}}
            nodes[0]["kubeadmConfigPatches"].append(json.dumps(patch))

        cluster: dict[str, Any] = {
            "kind": "Cluster",
            "apiVersion": "kind.x-k8s.io/v1alpha4",
            "nodes": nodes,
        }
        cluster["kubeadmConfigPatches"] = [json.dumps(_CONTROLLERS)]
        # nodes take a /24 each from the start, so those of kind's own 10.244.0.0/16 stay below.
        if self.subnet:
            cluster["networking"] = {"podSubnet": f"10.244.{32 * self.subnet}.0/19"}
        return json.dumps(cluster, indent=1)
