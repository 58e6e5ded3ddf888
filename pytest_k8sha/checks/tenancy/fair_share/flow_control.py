"""The flow schemas and priority levels of a cluster (API priority and fairness)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import name_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster

API = "flowcontrol.apiserver.k8s.io"
SCHEMA_HEADER = "x-kubernetes-pf-flowschema-uid"
LEVEL_HEADER = "x-kubernetes-pf-prioritylevel-uid"


@dataclass(frozen=True)
class Level:
    """A priority level. ``queues`` is 0 if it refuses requests instead of queueing them."""

    name: str
    exempt: bool
    queues: int


@dataclass(frozen=True)
class Flow:
    """The flow schema and priority level that handled a request, by name."""

    schema: str
    level: Level
    by: str
    """The schema's distinguisher method: ByUser, ByNamespace or empty."""

    def __str__(self) -> str:
        return f"flow schema {self.schema}, level {self.level.name}"


class Levels:
    """The flow schemas and priority levels of a cluster, by the UIDs that response headers contain."""

    def __init__(
        self, schemas: Iterable[Mapping[str, Any]], levels: Iterable[Mapping[str, Any]]
    ) -> None:
        self._levels: dict[str, Level] = {}
        for item in levels:
            spec = item["spec"]
            meta = item["metadata"]
            response = (spec.get("limited") or {}).get("limitResponse") or {}
            queues = int((response.get("queuing") or {}).get("queues") or 0)
            self._levels[meta["uid"]] = Level(meta["name"], spec["type"] == "Exempt", queues)

        self._schemas: dict[str, tuple[str, str]] = {}
        for item in schemas:
            method = item["spec"].get("distinguisherMethod") or {}
            self._schemas[item["metadata"]["uid"]] = (name_of(item), method.get("type", ""))

    @classmethod
    def of(cls, cluster: Cluster) -> Levels:
        """Reads the flow schemas and priority levels of a cluster.

        Raises `NotEvaluated` if the cluster does not serve them, `ApiError` and
        `TransportError`.
        """
        kinds = {kind.plural: kind for kind in cluster.kinds if kind.group == API}
        if not {"flowschemas", "prioritylevelconfigurations"} <= kinds.keys():
            raise NotEvaluated(f"the API server does not serve {API}")
        version = kinds["flowschemas"].api_version
        schemas = cluster.resource(version, "FlowSchema").list()
        levels = cluster.resource(version, "PriorityLevelConfiguration").list()
        return cls(schemas, levels)

    def flow(self, uids: tuple[str, str] | None) -> Flow | None:
        """Returns the flow for these UIDs; None without a header, or if the objects were created after the list."""
        if uids is None:
            return None

        schema_uid, level_uid = uids
        if schema_uid not in self._schemas or level_uid not in self._levels:
            return None

        name, by = self._schemas[schema_uid]
        return Flow(name, self._levels[level_uid], by)


def uids_of(headers: Mapping[str, str]) -> tuple[str, str] | None:
    """Returns the UIDs of the flow schema and priority level, or None if the headers are missing."""
    schema = headers.get(SCHEMA_HEADER, "")
    level = headers.get(LEVEL_HEADER, "")
    return (schema, level) if schema and level else None
