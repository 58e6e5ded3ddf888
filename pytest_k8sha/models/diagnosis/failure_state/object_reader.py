"""Reads the objects that a diagnosis shows, under one deadline and without secrets."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.safety.guard import Target

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.safety.secret_masks import Masks


@dataclass
class Reader:
    """Reads one part of a diagnosis under the shared deadline. ``lines`` holds (section, line, is anomalous), not yet
    redacted. ``missing`` lists what could not be read, ``partly`` what was truncated, and ``at`` what is being read
    now."""

    cluster: ConnectedCluster
    clock: Deadline
    masks: Masks
    lines: list[tuple[str, str, bool]] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    partly: set[str] = field(default_factory=set)
    at: str = ""

    def get(self, path: str, **query: Any) -> Any:
        """Sends a GET request. Raises `ApiError`, and `TransportError` when the deadline passes first."""
        left = max(0.05, self.clock.left)
        return self.cluster.client.request("GET", path, query=query or None, timeout=left)

    def _cached(self, path: str) -> list[dict[str, Any]] | None:
        """Returns the objects of a collection if a read-only run has already listed their kind."""
        target = Target.of(path)
        snapshot = self.cluster.snapshot
        if not snapshot.read_only:
            return None

        for kind in self.cluster.kinds:
            is_target = kind.plural == target.resource and kind.path(target.namespace) == path
            if is_target and snapshot.cached(kind.api_version, kind.kind) is not None:
                return snapshot.list(kind.api_version, kind.kind, target.namespace)
        return None

    def list(self, section: str, path: str) -> list[dict[str, Any]] | None:
        """The objects of a collection; None, with the reason noted, when it cannot be read."""
        self.at = section
        if self.clock.passed:
            self.missing.append(f"{section}: no time was left")
            return None

        try:
            cached = self._cached(path)
            if cached is None:
                answer: Any = self.get(path, limit=OBJECTS)
            else:
                answer = {"items": cached[:OBJECTS]}
        except K8shaError as error:
            self.missing.append(f"{section}: {error}")
            return None

        if answer.get("metadata", {}).get("continue") or len(cached or ()) > OBJECTS:
            self.missing.append(f"{section}: more than {OBJECTS}")
            self.partly.add(section)

        return list(answer.get("items") or [])

    def tell(self, section: str, line: str, *, notable: bool = False) -> None:
        """Adds a line to a section of the diagnosis. ``notable`` marks it as anomalous."""
        self.lines.append((section, line, notable))


OBJECTS = 200
"""The maximum number of objects of one kind that are read in a namespace."""
