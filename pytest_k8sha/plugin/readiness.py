"""The result of a cluster's set-up, shared by the processes of a run."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.capabilities import Capabilities

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.run import RunFolder


@dataclass
class Readiness:
    """The result of one cluster's set-up, stored as JSON in the run's folder for all processes of the run.

    ``problem`` is the reason why the cluster cannot be checked; ``facts`` is its record line; ``tenants`` are the
    declared tenants with defaults filled in, as `TenantSpec` data; ``notes`` are for the record.
    """

    problem: str = ""
    facts: dict[str, Any] = field(default_factory=dict)
    capabilities: dict[str, Any] = field(default_factory=dict)
    tenants: list[dict[str, Any]] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    teams: dict[str, Any] = field(default_factory=dict)
    """The fields of `pytest_k8sha.models.tenants.discovery.team_labels.Teams`."""

    @staticmethod
    def file(name: str) -> str:
        """Returns the name of a cluster's file in the run's folder."""
        return f"ready-{name}.json"

    @classmethod
    def load(cls, folder: RunFolder, name: str) -> Readiness:
        """Reads the result of a cluster's set-up. If there is none, that is its problem."""
        path = folder.path / cls.file(name)
        if not path.exists():
            return cls(
                problem=f"cluster {name} was not set up: the process that was setting it up exited early"
            )
        return cls(**json.loads(path.read_text()))

    def share(self, cluster: Cluster) -> None:
        """Reuses the capabilities that another process has probed."""
        if self.capabilities and "capabilities" not in vars(cluster):
            cluster.capabilities = Capabilities(**self.capabilities)
            cluster.guard.uid = cluster.capabilities.uid
