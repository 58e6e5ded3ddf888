"""The objects of one release: which they are, their state at one time, and their removal."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import (
    Object,
    annotations_of,
    labels_of,
    name_of,
)
from pytest_k8sha.core.kubernetes.owners import deployment_of, owner_of
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import await_no_problem
from pytest_k8sha.systems.helm.releases import simulation

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.systems.helm.releases.writes import Write

CLAIM = "PersistentVolumeClaim"
DEFINITION = "CustomResourceDefinition"
WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet")

_ALWAYS_READ = ("Pod", CLAIM, "Secret", "ConfigMap", "ServiceAccount")
"""Pods use these, and controllers, hooks or the user may have created them."""
_REMOVAL_TIMEOUT = 120.0


def hook_events(obj: Object) -> set[str]:
    """Returns the events at which Helm creates an object, such as ``pre-upgrade``; empty if it is not a hook."""
    events = annotations_of(obj).get("helm.sh/hook") or ""
    return {event.strip() for event in events.split(",") if event}


def pods_of(workload: Object, pods: Iterable[Object]) -> list[Object]:
    """Returns the pods of a workload or a Job, or a pod itself."""
    return [pod for pod in pods if _belongs_to(pod, workload)]


def _belongs_to(pod: Object, workload: Object) -> bool:
    owner = owner_of(pod)
    if workload["kind"] != "Deployment":
        return workload["metadata"]["uid"] in {owner.get("uid"), pod["metadata"]["uid"]}

    # The selector alone is not enough: in many charts, it also selects the pods of Jobs.
    is_owned = deployment_of(pod) == name_of(workload)
    return is_owned and selects(workload["spec"]["selector"], labels_of(pod))


@dataclass(frozen=True)
class State:
    """The objects in and around a release at one time. ``written`` are those that Helm has written."""

    objects: dict[Key, Object] = field(default_factory=dict, repr=False)
    written: frozenset[Key] = frozenset()

    def all(self, *kinds: str) -> dict[Key, Object]:
        return {key: obj for key, obj in self.objects.items() if key.kind in kinds}

    def of_release(self, *kinds: str) -> dict[Key, Object]:
        """Returns the release's own objects of these kinds, without its hooks."""
        return {
            key: obj
            for key, obj in self.all(*kinds).items()
            if key in self.written and not hook_events(obj)
        }

    def workloads(self, *further_kinds: str) -> dict[Key, Object]:
        """Returns the release's workloads, without custom resources whose kinds have the same names."""
        candidates = self.of_release(*WORKLOADS, *further_kinds)
        return {key: obj for key, obj in candidates.items() if built_in_template(obj)}


class ReleaseObjects:
    """Tracks what Helm has written for a release, and what k8sha has created for it."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._written: dict[Key, Kind] = {}
        self._created: dict[Key, tuple[Kind, str]] = {}
        """With the uid of each, which proves at its removal that it is still the same object."""

    def note(self, write: Write) -> None:
        if write.status == 201:
            self._created[write.key] = write.kind, write.answer["metadata"]["uid"]
        if write.is_stored and not write.is_release_record:
            self._written[write.key] = write.kind

        # A cluster-wide object stays, because the next release must wait until it is gone.
        if write.method == "DELETE" and write.status < 300 and write.key.namespace:
            self._created.pop(write.key, None)

    def create(self, manifest: Object) -> Object:
        """Creates an object that is removed with the release."""
        resource = self._cluster.resource(manifest["apiVersion"], manifest["kind"])
        namespace = manifest["metadata"].get("namespace") or self._namespace
        created = resource.create(manifest, namespace)
        self._created[Key.of(created)] = resource.kind, created["metadata"]["uid"]
        return created

    @property
    def namespaces(self) -> list[str]:
        """The release's namespace, and the others in which it runs pods."""
        others = {key.namespace for key in list(self._written) if key.group in {"apps", "batch"}}
        return sorted({self._namespace, *others})

    def read(self, *kinds: str) -> State:
        """Reads the objects of some kinds, or the whole state."""
        written = dict(self._written)
        collections = {(kind, key.namespace) for key, kind in written.items()}
        for name in _ALWAYS_READ:
            kind = self._cluster.resource("v1", name).kind
            collections |= {(kind, namespace) for namespace in self.namespaces}

        objects: dict[Key, Object] = {}
        for kind, namespace in collections:
            if kinds and kind.kind not in kinds:
                continue

            if namespace:
                found = self._list(kind, namespace)
            else:
                found = self._find_all(kind, [key for key in written if written[key] == kind])
            objects |= {Key.of(obj): obj for obj in found}
        return State(dict(sorted(objects.items())), frozenset(written))

    def _list(self, kind: Kind, namespace: str) -> list[Object]:
        fields = "type!=helm.sh/release.v1" if kind.qualified == "secrets" else None
        with ApiError.suppress(404):  # its definition was deleted
            return Resource(self._cluster.client, kind).list(namespace, fields=fields)
        return []

    def _find_all(self, kind: Kind, keys: list[Key]) -> list[Object]:
        resource = Resource(self._cluster.client, kind)
        found = [resource.find(key.name, key.namespace) for key in keys]
        return [obj for obj in found if obj]

    def provision_volumes(self) -> None:
        """On simulated nodes, creates a volume for each claim that waits for one."""
        for key, claim in self.read(CLAIM).objects.items():
            volume = simulation.volume_for(claim)
            if claim["spec"].get("volumeName") or Key.of(volume) in self._created:
                continue

            with ApiError.suppress(409):  # another release in the namespace was quicker
                self.create(volume)
            if self._cluster.guard.owns(key.namespace):
                # A bound volume cannot be deleted, and Helm leaves the claims of StatefulSets.
                kind = self._cluster.resource("v1", CLAIM).kind
                self._created[key] = kind, claim["metadata"]["uid"]

    def remove(self) -> None:
        """Deletes what Helm leaves: hooks, kept objects and the files of crds/. It does not wait."""
        for key, (kind, uid) in reversed(dict(self._created).items()):
            resource = Resource(self._cluster.client, kind)
            with ApiError.suppress(404, 409):  # 409: another object has its name by now
                resource.delete(key.name, key.namespace, uid=uid)
                if key.kind == DEFINITION:
                    self._remove_finalizers(key.name)

    def _remove_finalizers(self, definition: str) -> None:
        """Lets the custom resources in the run's namespaces go. Their operator was uninstalled."""
        plural, _, group = definition.partition(".")
        kind = self._cluster.client.discovery.by_plural(group, plural)
        if kind is None:
            return

        resource = Resource(self._cluster.client, kind)
        for obj in resource.list():
            key = Key.of(obj)
            in_own_namespace = key.namespace and self._cluster.guard.owns(key.namespace)
            if obj["metadata"].get("finalizers") and (in_own_namespace or key in self._created):
                resource.patch(key.name, {"metadata": {"finalizers": None}}, key.namespace)

    def await_removal(self) -> None:
        """Waits until the same chart can be installed again. Raises `WaitTimeout`."""

        def remaining() -> str:
            keys = []
            for key, (kind, uid) in self._created.items():
                if key.namespace or key.kind == "PersistentVolume":
                    continue

                obj = Resource(self._cluster.client, kind).find(key.name)
                if obj and obj["metadata"]["uid"] == uid:
                    keys.append(key)
            return listed(keys)

        await_no_problem(remaining, goal="the release's objects are gone", timeout=_REMOVAL_TIMEOUT)
        self._cluster.client.discovery.forget()
