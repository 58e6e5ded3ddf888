"""Relays Helm's requests to the API server, and records its writes.

Helm's output is written for people. Its requests say as data which objects it changed, and which field the API server
refused. On a cluster that outlives the run, they are also where each object is journalled and its ownership proved.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, ImpactRefused, TransportError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.safety.guard import READING, Target, is_dry
from pytest_k8sha.systems.helm.releases import simulation

if TYPE_CHECKING:
    import urllib3

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class Write:
    """One request of Helm. ``answer`` is the stored object, or the Status of a refusal."""

    method: str
    kind: Kind
    key: Key
    status: int
    sent: Any = field(repr=False)
    answer: Object = field(repr=False)
    is_blocked: bool = False
    """Whether k8sha refused to send it. That says nothing about the chart."""

    @property
    def is_stored(self) -> bool:
        return self.status < 300 and self.method != "DELETE"

    @property
    def is_refused(self) -> bool:
        """Whether it failed in a way that Helm does not expect."""
        if self.method == "DELETE" and self.status == 404:
            return False
        if self.key.kind == "CustomResourceDefinition" and self.reason == "AlreadyExists":
            return False  # Helm skips such a file of crds/
        return self.status >= 400

    @property
    def reason(self) -> str:
        return str(self.answer.get("reason", ""))

    @property
    def is_release_record(self) -> bool:
        """Whether the object is the Secret in which Helm stores a revision."""
        return self.key.kind == "Secret" and self.key.name.startswith("sh.helm.release.")


class WriteRecorder:
    """The relay of an `ApiProxy`. Helm gets its response only after ``before_deletion`` or ``after_write``."""

    def __init__(
        self,
        cluster: Cluster,
        *,
        before_deletion: Callable[[Key], None],
        after_write: Callable[[Write], None],
    ) -> None:
        self._cluster = cluster
        self._is_simulated = simulation.is_needed(cluster)
        self._before_deletion = before_deletion
        self._after_write = after_write

    def __call__(self, method: str, path: str, **request: Any) -> urllib3.BaseHTTPResponse:
        client = self._cluster.client
        target = Target.of(path)
        body = request["body"]
        if method in READING or is_dry(method, request["query"], body):
            return client.relay(method, path, **request)

        kind = self._kind_of(target)
        name = target.name or body["metadata"].get("name", "")
        key = Key(kind.group, kind.kind, target.namespace, name)
        if method == "DELETE":
            self._before_deletion(key)
        elif self._is_simulated:
            simulation.disconnect(key.kind, body, request["query"])
        elif isinstance(body, dict):
            self._cluster.node_images.load_named([body])

        try:
            request["body"] = self._labelled(method, path, key, body, request["content_type"])
            response = client.relay(method, path, **request)
        except ImpactRefused as error:
            status = {"message": str(error)}
            self._after_write(Write(method, kind, key, 403, body, status, is_blocked=True))
            raise
        except TransportError as error:
            self._after_write(Write(method, kind, key, 503, body, {"message": str(error)}))
            raise

        is_json = "json" in response.headers.get("Content-Type", "")
        answer = json.loads(response.data) if is_json else {}
        if response.status == 201:
            key = Key.of(answer)  # the name may be generated

        self._after_write(Write(method, kind, key, response.status, body, answer))
        return response

    def _kind_of(self, target: Target) -> Kind:
        discovery = self._cluster.client.discovery
        kind = discovery.by_plural(target.group, target.resource)
        if kind is None:
            discovery.forget()  # Helm may just have created its definition
            kind = discovery.by_plural(target.group, target.resource)
        if kind is None:
            message = f"the cluster does not serve {target.resource}.{target.group}"
            raise ApiError(404, method="GET", path="/apis", reason="NotFound", message=message)
        return kind

    def _labelled(self, method: str, path: str, key: Key, body: Any, content_type: str) -> Any:
        """Returns the body with the run's labels. Raises `ImpactRefused` if the object belongs to someone else."""
        guard = self._cluster.guard
        if guard.journal is None or method == "POST":  # the guard labels what a POST creates
            return body
        if key.namespace and guard.owns(key.namespace):
            return body

        existing = None
        with ApiError.suppress(404):
            existing = self._cluster.client.get(path)

        is_apply = "apply-patch" in content_type
        if existing and labels_of(existing).get(LABEL_RUN) != guard.run.id:
            if is_apply and key.kind == "CustomResourceDefinition":
                # Helm 4 would overwrite it with a file of crds/. With this answer it skips the file, as Helm 3 does.
                raise ApiError(409, method=method, path=path, reason="AlreadyExists")
            raise ImpactRefused(
                f"Helm would change or delete {key}, which this run did not create",
                remedy="use another release name, or a cluster without this object",
            )

        replaces_labels = is_apply or method == "PUT"
        return guard.stamp(body) if replaces_labels else body
