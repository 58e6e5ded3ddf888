"""Deletes what a run created on a cluster that outlives it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import volume_cleanup
from pytest_k8sha.clusters.cleanup.ownership import JournalledObjects
from pytest_k8sha.core.errors import ApiError, K8shaError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, is_kubernetes_group, name_of
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.safety.guard import Target, escape
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

GONE_DEADLINE = 120.0
"""Seconds to wait for deleted objects to disappear. Namespaces are slow (see `pytest_k8sha.clusters.cluster`)."""

BACKGROUND_DELETIONS: ExtensionPoint[tuple[str, str]] = ExtensionPoint(
    "AddOn.background_deletions", tuple
)
EARLY_DELETIONS: ExtensionPoint[tuple[str, str]] = ExtensionPoint("AddOn.early_deletions", tuple)

_NAMESPACES = "/api/v1/namespaces"


def _is_deleted_early(path: str) -> bool:
    target = Target.of(path)
    return (target.group, target.resource) in list(EARLY_DELETIONS)


def _qualified_name(obj: Mapping[str, Any]) -> str:
    namespace = obj["metadata"].get("namespace")
    return f"{namespace}/{name_of(obj)}" if namespace else name_of(obj)


class Sweep:
    """Deletes every object of one run from one cluster.

    The order is: the kinds in `EARLY_DELETIONS`, the objects outside the run's namespaces, and the namespaces.
    Deleted objects are appended to ``removed``, and failures to ``remains``. Objects that only have the run's label are
    listed in ``copies``.

    With ``ending`` it does not wait for namespaces (at least 5 s) that hold only built-in kinds, because no third-party
    controller can block those. Their names are appended to that list.
    """

    def __init__(
        self,
        cluster: ConnectedCluster,
        removed: list[str],
        remains: list[str],
        *,
        dry_run: bool,
        ending: list[str] | None = None,
    ) -> None:
        self._ending = ending
        self._cluster = cluster
        self._removed = removed
        self._remains = remains
        self._dry_run = dry_run
        self._query = {"labelSelector": f"{LABEL_RUN}={cluster.run.id}"}
        self._kept_namespaces: set[str] = set()
        self._journalled = JournalledObjects(cluster.run.id, [])
        self._settled: set[str] = set()
        """The paths of journalled objects that are gone, or whose name belongs to someone else's object by now."""
        self.copies: list[str] = []

    def run(self, entries: Iterable[Mapping[str, Any]]) -> None:
        """Deletes the objects of these journal entries."""
        self._journalled = JournalledObjects(self._cluster.run.id, entries)
        collections = self._journalled.collections
        only_built_in = not any(map(self._may_have_custom_resources, collections))
        namespaces = set()
        if _NAMESPACES in collections:
            namespaces = {
                str(item["metadata"]["name"]) for item in self._left_to_delete(_NAMESPACES)
            }

        early = [path for path in collections if _is_deleted_early(path)]
        self._delete_early(early)

        deleting: list[str] = []
        for path in sorted(collections, key=lambda path: path == _NAMESPACES):
            namespace = Target.of(path).namespace
            if namespace in namespaces:
                continue  # deleted with its namespace
            if path in early or namespace in self._kept_namespaces:
                continue

            try:
                deleted = self._delete_in_collection(path)
            except K8shaError as error:
                self._remains.append(f"{path} on {self._cluster.name}: {error}")
                continue

            if deleted:
                deleting.append(path)

        for path in deleting:
            if path == _NAMESPACES and only_built_in and self._ending is not None:
                self._ending += sorted(namespaces)
                continue

            try:
                self._wait_until_empty(path)
            except K8shaError as error:
                self._remains.append(
                    f"{path} on {self._cluster.name}: {error}{self._why_stuck(path)}"
                )

    def _may_have_custom_resources(self, path: str) -> bool:
        """Whether a collection may still have custom resources of the run. A chaos experiment, say, is gone by now."""
        if is_kubernetes_group(Target.of(path).group):
            return False
        if self._ending is None:  # every namespace is awaited anyway
            return True

        try:
            return bool(self._left_to_delete(path))
        except K8shaError:
            return True

    def _delete_early(self, paths: Iterable[str]) -> None:
        """Deletes the objects whose finalizers need other objects, and waits until they are gone."""
        # Each deletion can take minutes, so all of them start before the first wait.
        deleting = []
        for path in paths:
            try:
                if self._delete_in_collection(path):
                    deleting.append(path)
            except K8shaError as error:
                self._keep_namespace_of(path, error)

        for path in deleting:
            try:
                self._wait_until_empty(path)
            except K8shaError as error:
                self._keep_namespace_of(path, error)

    def _keep_namespace_of(self, path: str, error: K8shaError) -> None:
        """Reports an early deletion that failed, and excludes its namespace from the cleanup."""
        problem = f"{path} on {self._cluster.name}: {error}"

        # Without the Secrets in the namespace, a controller may never finish the deletion.
        namespace = Target.of(path).namespace
        if namespace:
            self._kept_namespaces.add(namespace)
            problem += f"; namespace {namespace} is kept, because the deletion needs its objects"
        self._remains.append(problem)

    def _wait_until_empty(self, path: str) -> None:
        eventually(
            lambda: not self._left_to_delete(path),
            what=f"{path} has no objects of the run left",
            timeout=GONE_DEADLINE,
        )

    def _left_to_delete(self, path: str) -> list[dict[str, Any]]:
        """Lists the run's objects in a collection, except the namespaces that are kept."""
        labelled: list[dict[str, Any]] = []
        with ApiError.suppress(404):  # the kind itself is gone, with its CustomResourceDefinition
            labelled = (
                self._cluster.client.request("GET", path, query=self._query).get("items") or []
            )

        items = []
        for item in labelled:
            if self._journalled.has(path, item):
                items.append(item)
            else:
                self._note_copy(path, item)

        other_names = self._journalled.names_in(path) - set(map(name_of, labelled))
        items += self._without_label(path, other_names)

        if path == _NAMESPACES:
            return [item for item in items if item["metadata"]["name"] not in self._kept_namespaces]
        return items

    def _without_label(self, collection: str, names: set[str]) -> list[dict[str, Any]]:
        """Returns the run's objects of these names, which have lost its label."""
        if f"{_NAMESPACES}/{Target.of(collection).namespace}" in self._settled:
            return []  # they were deleted with their namespace

        items = []
        for name in sorted(names):
            path = f"{collection}/{escape(name)}"
            if path in self._settled:
                continue

            item = None
            with ApiError.suppress(404):
                item = self._cluster.client.request("GET", path)
            if item and self._journalled.has(collection, item):
                items.append(item)
            else:
                self._settled.add(path)
        return items

    def _note_copy(self, collection: str, item: Mapping[str, Any]) -> None:
        # An object that a controller created from one of the run's is deleted with its owner.
        if item["metadata"].get("ownerReferences") or is_being_deleted(item):
            return

        description = self._describe(collection, item)
        if description not in self.copies:
            self.copies.append(description)

    def _describe(self, collection: str, item: Mapping[str, Any]) -> str:
        return f"{Target.of(collection).resource} {_qualified_name(item)} on {self._cluster.name}"

    def _delete_in_collection(self, path: str) -> bool:
        """Deletes the run's objects in one collection, and returns whether there is something to wait for."""
        target = Target.of(path)
        items = self._left_to_delete(path)

        # A foreground deletion would remove the dependents that the finalizers of an early deletion need.
        policy = (
            "Background"
            if (target.group, target.resource) in [*BACKGROUND_DELETIONS, *EARLY_DELETIONS]
            else "Foreground"
        )
        denied: dict[str, ApiError] = {}
        for item in items:
            meta = item["metadata"]
            name = str(meta["name"])
            self._removed.append(self._describe(path, item))
            if self._dry_run or is_being_deleted(item):
                continue

            # The journal proves that the run owns the object, and the precondition that it was not replaced since.
            self._cluster.guard.own.add((target.group, target.resource, _qualified_name(item)))
            options = {
                "apiVersion": "v1",
                "kind": "DeleteOptions",
                "preconditions": {"uid": meta["uid"]},
                "propagationPolicy": policy,
            }
            client = self._cluster.client
            try:
                if path == _NAMESPACES:
                    self._cluster.guard.claim(name)
                    volume_cleanup.release_all(client, name)
                volume_cleanup.release(client, target.group, target.resource, item)
                client.request("DELETE", f"{path}/{escape(name)}", body=options)
            except ApiError as error:
                if error.status == 403 and path == _NAMESPACES:
                    denied[name] = error
                # 404: it is gone already. 409: another object has its name by now.
                elif error.status not in {404, 409}:
                    raise

        if denied:
            self._await_cascade(denied)

        return bool(items) and not self._dry_run

    def _await_cascade(self, denied: dict[str, ApiError]) -> None:
        """Waits for the other namespaces, and raises the denial of one that is then still not being
        deleted.

        An operator may deny the deletion of a namespace that it deletes with its parent.
        """
        with suppress(WaitTimeout):  # the caller reports namespaces that are stuck
            eventually(
                lambda: all(
                    item["metadata"]["name"] in denied for item in self._left_to_delete(_NAMESPACES)
                ),
                what="the deleted namespaces are gone",
                timeout=GONE_DEADLINE,
            )
        for item in self._left_to_delete(_NAMESPACES):
            name = item["metadata"]["name"]
            if name in denied and not is_being_deleted(item):
                raise denied[name]

    def _why_stuck(self, path: str) -> str:
        """Returns what blocks the deletion of each namespace, as the end of a message."""
        if path != _NAMESPACES:
            return ""
        names = [str(item["metadata"]["name"]) for item in self._left_to_delete(path)]
        return "; " + "; ".join(
            f"{name}: {self._cluster.deletion_blockers(name)}" for name in names
        )
