"""The options of a twin, and those of the local cluster that holds it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import BaseModel, Field

from pytest_k8sha.clusters.providers.local.commands import SERVICE_RANGE
from pytest_k8sha.clusters.providers.local.options import LocalOptions, Words
from pytest_k8sha.clusters.providers.twin.control_plane import ADMISSION_PLUGINS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot

_UNLIMITED = (
    "enable-priority-and-fairness=false",
    "max-requests-inflight=0",
    "max-mutating-requests-inflight=0",
)
_UNCACHED = "watch-cache-sizes=poddisruptionbudgets.policy#0,limitranges#0"
"""Eviction and admission list them, and a list waits up to 100 ms for the watch cache."""
_NODES_PER_SECOND = 5
"""Lengthens the timeout and the grace period of a large twin, which limits its heartbeats to about 25 a second."""


class TwinOptions(BaseModel):
    """Keys of ``--k8sha-cluster NAME=twin[:CONTEXT],…``."""

    model_config = LocalOptions.model_config

    kubeconfig: str | None = Field(
        default=None, description="the kubeconfig file that has the source's context"
    )
    snapshot: str | None = Field(
        default=None, min_length=1, description="a file that `k8sha snapshot` wrote"
    )
    kubernetes: str = Field(
        default="",
        pattern=r"^(v?1\.\d+\.\d+)?$",
        description="Kubernetes version; empty means the source's minor version, or the closest installed one",
    )
    node_grace: int = Field(
        default=10,
        ge=5,
        le=600,
        description="seconds without heartbeat before a node is NotReady; if unset, 20 or more",
    )
    toleration: int = Field(
        default=5, ge=0, le=600, description="seconds that pods stay on a lost node by default"
    )
    start_timeout: int = Field(
        default=120, ge=5, le=3600, description="timeout of each startup step in seconds"
    )
    controllers: bool = Field(
        default=True, description="whether the controllers, the scheduler and KWOK run"
    )
    schemas: Words = Field(
        default=("*",), description="the API groups whose custom resources are validated"
    )

    def local(self, snapshot: ClusterSnapshot, *, rehearsal: bool = False) -> LocalOptions:
        """A rehearsal needs no rate limits, and no endpoints, since it counts the pods of a Service itself."""
        from pytest_k8sha.clusters.kube.objects import value_at
        from pytest_k8sha.clusters.providers.twin import controllers

        size = len(snapshot["nodes"]) // _NODES_PER_SECOND
        has_ipv6 = any(
            "IPv6" in (value_at(service, "spec.ipFamilies") or ())
            for service in snapshot["services"]
        )
        ranges = [f"service-cluster-ip-range={SERVICE_RANGE},fd00:10:96::/112"] if has_ipv6 else []
        return LocalOptions.model_validate(
            {
                **self.model_dump(exclude={"kubeconfig", "snapshot", "controllers", "schemas"}),
                "nodes": 1,  # for KWOK; it is not created
                "node_grace": self.node_grace
                if "node_grace" in self.model_fields_set
                else min(600, max(20, size)),
                "start_timeout": min(3600, self.start_timeout + size),
                "leader_elect": False,
                "audit": "none",
                "admission_off": [
                    name
                    for resource, name in ADMISSION_PLUGINS.items()
                    if resource in snapshot.unread
                ],
                "apiserver_args": [*ranges, *((*_UNLIMITED, _UNCACHED) if rehearsal else ())],
                "controller_manager_args": [controllers.flag(snapshot, endpoints=not rehearsal)],
            }
        )
