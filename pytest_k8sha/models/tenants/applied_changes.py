"""Returns an object in a tenant's namespace to the state that it had before a test applied it."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.verbs.pods import pods_of
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of, value_at
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object

DELETION = 60.0
"""Seconds for an object and its pods to be deleted."""


class AppliedChange:
    """Remembers an object, or that it does not exist. Create it before the object is applied."""

    def __init__(
        self, cluster: ConnectedCluster, resource: Resource, name: str, namespace: str
    ) -> None:
        self._cluster = cluster
        self._resource = resource
        self._name = name
        self._namespace = namespace
        self._before = self._find()

    def __str__(self) -> str:
        path = "/".join(filter(None, [self._namespace, self._name]))
        return f"{self._resource.kind.kind} {path}"

    def undo(self) -> None:
        """Restores or deletes the object, and waits for that. Raises `RequestError` and `WaitTimeout`."""
        before = self._before
        current = self._find()
        if current is None:
            return

        self._cluster.applied_objects.discard(current)
        self._cluster.snapshot.forget()
        if before is not None:
            # A controller that writes the status in between causes a conflict, which is retried.
            eventually(lambda: self._restore(before), what=f"{self} is restored")
        elif labels_of(current).get(LABEL_RUN) == self._cluster.run.id:
            self._delete(current)
            self._delete_claims(current)

    def _find(self) -> Object | None:
        return self._resource.find(self._name, self._namespace)

    def _restore(self, before: Object) -> Object:
        current = self._resource.get(self._name, self._namespace)
        identity = {key: current["metadata"][key] for key in ("uid", "resourceVersion")}
        restored = {**before, "metadata": before["metadata"] | identity}
        return self._resource.replace(restored, self._namespace)

    def _delete(self, obj: Object) -> None:
        # In the foreground, a workload is gone only after its pods, which the next test's Service would select.
        kind = self._resource.kind
        is_workload = kind.group in {"apps", "batch"}
        options = {
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "propagationPolicy": "Foreground" if is_workload else "Background",
        }
        with ApiError.suppress(404):
            path = kind.path(self._namespace, self._name)
            self._cluster.client.request("DELETE", path, body=options)

        has_pods = kind.qualified == "pods" or (is_workload and value_at(obj, "spec.selector"))
        skips_grace_period = has_pods and self._cluster.guard.owns(self._namespace)

        def is_gone() -> bool:
            if skips_grace_period:
                pods = pods_of(self._cluster.client, self._find() or obj)
                helper_pods.delete(self._cluster, filter(is_being_deleted, pods))
            return self._find() is None

        eventually(is_gone, what=f"{self} is gone", timeout=DELETION, interval=0.05, growth=1.2)

    def _delete_claims(self, obj: Object) -> None:
        """Deletes the claims that a StatefulSet has created. The next one of its name would get their data."""
        templates = value_at(obj, "spec.volumeClaimTemplates")
        if not templates or not self._cluster.guard.owns(self._namespace):
            return

        prefixes = {f"{name_of(template)}-{self._name}" for template in templates}
        claims = self._cluster.resource("v1", "PersistentVolumeClaim")
        names = set()
        for claim in claims.list(self._namespace):
            is_new = claim["metadata"]["creationTimestamp"] >= obj["metadata"]["creationTimestamp"]
            if is_new and re.sub(r"-\d+$", "", name_of(claim)) in prefixes:
                claims.delete(name_of(claim), self._namespace, missing_ok=True)
                names.add(name_of(claim))

        eventually(
            lambda: names.isdisjoint(map(name_of, claims.list(self._namespace))),
            what=f"the claims of {self} are gone",
            timeout=DELETION,
        )
