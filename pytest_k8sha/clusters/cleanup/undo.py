"""Undo requests for faults that were injected with API requests. They are journalled before the fault is injected.

If the run is killed, `k8sha recover` sends them, the newest fault first. They are idempotent.

A fault calls `begin` before it changes anything, and `end` once it is undone. An entry that is still open in the
journal is what the recovery undoes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client

    Way = Callable[[ConnectedCluster, Mapping[str, Any]], str | None]
    """Undoes one fault on its cluster, from the details that `begin` journalled. Idempotent. May return a description
    of what it did. Raises `K8shaError`."""
    Ways = Mapping[str, "Way | OutOfClusterUndo"]


@dataclass(frozen=True)
class Undo:
    """One API request. ``path`` does not include the server's address."""

    method: str
    path: str
    body: Any = None
    content_type: str | None = None

    def send(self, client: Client) -> None:
        """Sends the request, unless its object is gone or was replaced. Raises `ApiError` and `TransportError`."""
        metadata = self.body.get("metadata") if isinstance(self.body, dict) else None
        uid = (metadata or {}).get("uid") if self.method == "PATCH" else None
        with ApiError.suppress(404):
            if uid and client.get(self.path)["metadata"]["uid"] != uid:
                return
            client.request(self.method, self.path, body=self.body, content_type=self.content_type)

    @classmethod
    def read(cls, entry: dict[str, Any]) -> list[Undo]:
        """Returns the requests of a fault's journal entry, in the order in which to send them."""
        return [cls(**request) for request in entry.get("undo") or []]


@dataclass(frozen=True)
class OutOfClusterUndo:
    """An undo handler that does not use its cluster. It runs before the cluster is contacted, because the fault may
    have cut the network to it.

    With ``last`` it runs after all other faults on all clusters are undone. A fault ``inside`` the clusters ends with
    them; any other may outlive its cluster, and is undone even if that is gone.
    """

    take: Callable[[Mapping[str, Any]], str | None]
    last: bool = False
    inside: bool = False


@dataclass(frozen=True)
class UndoHandler:
    """Undoes one type of fault that API requests alone cannot undo::

        def delete_marker(cluster, undo_spec):
            Path(undo_spec["file"]).unlink(missing_ok=True)

        handler = UndoHandler("acme-marker", delete_marker)

    ``name`` matches ``undo_spec["of"]`` in the call to `begin_fault`. Journals store it, so it must never change.
    ``handler`` is called with the cluster and that ``undo_spec``, and must be idempotent.
    """

    name: str
    handler: Way | OutOfClusterUndo


UNDO_HANDLERS: ExtensionPoint[UndoHandler] = ExtensionPoint("UndoHandler", UndoHandler)


def begin(
    cluster: ConnectedCluster,
    on: str,
    undo: Iterable[Undo] = (),
    *,
    undo_spec: Mapping[str, Any] | None = None,
    outlives_cluster: bool = False,
) -> int:
    """Journals a fault with its undo before it is injected, and returns its number for `end`.

    ``undo_spec`` is for a fault that requests alone cannot undo: its ``of`` names the `UndoHandler`, and the other keys
    are for that handler. On a cluster that is deleted after the run, nothing is journalled and the number is 0, unless
    the fault is outside the cluster and has ``outlives_cluster`` set (see `OutOfClusterUndo`).
    """
    journal = cluster.journal if outlives_cluster else cluster.guard.journal
    if journal is None:
        return 0

    steps = [asdict(request) for request in undo]
    details = {"way": dict(undo_spec)} if undo_spec is not None else {}
    return journal.intent(
        "fault", cluster=cluster.name, uid=cluster.guard.uid, on=on, undo=steps, **details
    )


def end(cluster: ConnectedCluster, number: int) -> None:
    """Journals that the fault was undone."""
    if number and cluster.journal is not None:
        cluster.journal.gone([number])
