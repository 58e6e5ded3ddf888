"""Reads the installation of a cluster: from the inventories of Flux, and ``status.resources`` of Argo CD."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.list_cache import compacted
from pytest_k8sha.clusters.kube.listing.summaries import metadata_only
from pytest_k8sha.core.errors import NotEvaluated, RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import (
    Object,
    annotations_of,
    labels_of,
    name_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.owners import owner_references
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.models.backups.objects import lacks_access
from pytest_k8sha.systems.gitops.first_sync import argo_cd, generated
from pytest_k8sha.systems.gitops.first_sync.model import (
    APPLICATION,
    APPLICATION_SET,
    CRD,
    HELM_RELEASE,
    SYNC_KINDS,
    Installation,
    Key,
    Resource,
    Sync,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.systems.gitops.first_sync.graph import Need

_BUILT_IN = (
    ("", "Namespace"),
    ("", "PersistentVolumeClaim"),
    ("", "Service"),
    ("admissionregistration.k8s.io", "MutatingWebhookConfiguration"),
    ("admissionregistration.k8s.io", "ValidatingWebhookConfiguration"),
    ("apiextensions.k8s.io", CRD),
    ("apps", "DaemonSet"),
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("batch", "Job"),
    ("scheduling.k8s.io", "PriorityClass"),
    ("storage.k8s.io", "StorageClass"),
)
"""The built-in kinds whose content affects the order. Of the others, the names in the inventories are enough."""

MAX_REMOTE_OBJECTS = 50_000
"""How many objects of other clusters are followed. A hub can deploy millions, and each takes about 2 kB."""

MAX_LOCAL_OBJECTS = 100_000
"""How many objects of the cluster itself are followed. With more, no order is judged, as any may be part of a cycle."""

_HEAD_START = 60.0
"""By how many seconds an object must be older than its sync to count as installed by something else."""


class ClusterReader:
    """Reads the syncs of a cluster. ``unread`` has what it could not read."""

    def __init__(self, objects: ClusterObjects) -> None:
        self.unread: list[str] = []
        self.withheld: list[str] = []
        """Those of ``unread`` that are custom resources which the role or the snapshot does not include."""
        self.follows_other_clusters = True
        self._objects = objects
        self._lists: dict[tuple[str, str], dict[Key, Object]] = {}

    def installation(self, other_kinds: Iterable[tuple[str, str]] = ()) -> Installation:
        """Also reads the objects of ``other_kinds``. Raises like `ClusterObjects.list` if syncs cannot be listed."""
        kinds = {*_BUILT_IN, *SYNC_KINDS, *generated.WITH_SETTINGS, *other_kinds}
        installation = Installation()
        self._check_size()

        for kind in SYNC_KINDS:
            whole_objects = self._objects.compressed(*kind)
            for index, obj in enumerate(self._list(kind).values()):
                sync = Sync(Resource(obj))
                installation.syncs[sync.key] = sync
                if sync.destination and not self.follows_other_clusters:
                    continue

                for key, entry in self._entries(Sync(Resource(whole_objects[index]))).items():
                    is_read = key[:2] in kinds and not sync.destination
                    sync.resources += self._resources(sync, key, entry, is_read=is_read)

        applications = [key for key in installation.syncs if key[:2] == APPLICATION]
        for namespace in sorted(
            {self._controller_namespace(installation.syncs[key]) for key in applications}
        ):
            installation.health_checks |= argo_cd.health_checks_in(
                self._argo_cd_settings(namespace)
            )
        return installation

    def _whole_syncs(self) -> Iterator[Sync]:
        """Yields each sync with its whole status. The caller must not keep them all."""
        for kind in SYNC_KINDS:
            for obj in self._objects.compressed(*kind):
                yield Sync(Resource(obj))

    def _check_size(self) -> None:
        """Decides whether to follow other clusters. Raises `NotEvaluated` if this one has too many objects."""
        local = 0
        remote = 0
        for sync in self._whole_syncs():
            if not sync.destination:
                local += len(self._entries(sync))
            elif remote <= MAX_REMOTE_OBJECTS:
                remote += len(self._entries(sync))

            if local > MAX_LOCAL_OBJECTS:
                raise NotEvaluated(
                    f"more than {MAX_LOCAL_OBJECTS:,} objects are deployed to this cluster, too many to follow",
                    remedy="run `k8sha lint` on each repository that deploys to it",
                )

        self.follows_other_clusters = remote <= MAX_REMOTE_OBJECTS

    def _list(self, kind: tuple[str, str]) -> dict[Key, Object]:
        if kind not in self._lists:
            try:
                if kind in SYNC_KINDS:
                    objects = compacted(map(_without_inventory, self._objects.compressed(*kind)))
                else:
                    objects = self._objects.list(*kind)
            except (RequestError, NotEvaluated) as error:
                name = f"the objects of the kind {kind[1]}"
                self.unread.append(name)
                if kind not in _BUILT_IN and lacks_access(error):
                    self.withheld.append(name)
                objects = []

            self._lists[kind] = {
                Key.of(*kind, obj["metadata"].get("namespace", ""), name_of(obj)): obj
                for obj in objects
            }
        return self._lists[kind]

    def _entries(self, sync: Sync) -> dict[Key, Object]:
        """Returns what a sync has deployed, each with its entry in the status of an Application."""
        obj = sync.resource.obj
        if sync.resource.kind == APPLICATION_SET:
            return {key: {} for key in self._by_application_set.get(sync.key, ())}

        entries: dict[Key, Object] = {}
        for entry in value_at(obj, "status.inventory.entries") or ():
            # The id is NAMESPACE_NAME_GROUP_KIND, and only the name can have underscores.
            parts = str(entry.get("id")).split("_")
            if len(parts) >= len(Key._fields):
                namespace, *name, group, kind = parts
                entries[Key.of(group, kind, namespace, "_".join(name).replace("__", ":"))] = {}

        results = value_at(obj, "status.operationState.syncResult.resources") or ()
        hooks = [result for result in results if result.get("hookType")]
        for entry in (*(value_at(obj, "status.resources") or ()), *hooks):
            if not entry.get("requiresPruning") or entry.get("hook"):
                key = Key.of(*(entry.get(name) or "" for name in Key._fields))
                entries[key] = entries.get(key, {}) | entry

        # Earlier versions of helm-controller have no inventory.
        if sync.resource.kind == HELM_RELEASE and not sync.destination:
            entries |= {key: {} for key in self._by_helm_release.get(sync.key, ())}
        return entries

    @cached_property
    def _by_application_set(self) -> dict[Key, list[Key]]:
        pairs = []
        for key, obj in self._list(APPLICATION).items():
            for owner in owner_references(obj):
                pairs.append((key._replace(kind=owner["kind"], name=owner["name"]), key))
        return grouped(pairs)

    @cached_property
    def _by_helm_release(self) -> dict[Key, list[Key]]:
        pairs = []
        for kind in _BUILT_IN:
            for key, obj in self._list(kind).items():
                name = labels_of(obj).get("helm.toolkit.fluxcd.io/name")
                namespace = labels_of(obj).get("helm.toolkit.fluxcd.io/namespace", "")
                if name and not owner_references(
                    obj
                ):  # operators copy the labels of their resources
                    pairs.append((Key(*HELM_RELEASE, namespace, name), key))
        return grouped(pairs)

    def _resources(
        self, sync: Sync, key: Key, entry: Object, *, is_read: bool
    ) -> Iterator[Resource]:
        """Yields the resource of an entry, unless it is a hook whose phase is unknown."""
        live = self._list(key[:2]).get(key) if is_read else None
        obj = live or self._placeholder(key)
        annotations = {}
        if entry.get("syncWave"):
            annotations[argo_cd.WAVE] = str(entry["syncWave"])
        if entry.get("hookType"):
            annotations[argo_cd.HOOK] = entry["hookType"]
        if annotations:
            obj = merge(obj, {"metadata": {"annotations": annotations}})
        if (
            key.kind == "PersistentVolumeClaim"
            and "pv.kubernetes.io/bound-by-controller" in annotations_of(obj)
        ):
            obj = merge(obj, {"spec": {"volumeName": None}})  # a new claim has no volume yet

        if entry.get("hook") and annotations_of(obj).keys().isdisjoint(
            {argo_cd.HOOK, "helm.sh/hook"}
        ):
            return

        # A chart may render a custom resource only once its CRD is there, so all of its CRDs count as early.
        is_chart = (
            sync.resource.kind == HELM_RELEASE or sync.resource.text("status.sourceType") == "Helm"
        )
        resource = Resource(obj, is_unread=live is None, is_chart_crd=is_chart and key.kind == CRD)
        resource.is_missing = is_read and live is None and entry.get("status") == "OutOfSync"
        if is_chart and key.group == "monitoring.coreos.com":
            resource.doubt = f"many charts render a {key.kind} only if the cluster serves that kind"
        yield resource

    def _placeholder(self, key: Key) -> Object:
        """Returns an object that has only the identity of one that was not read."""
        obj: Object = {
            "apiVersion": f"{key.group}/v1".lstrip("/"),
            "kind": key.kind,
            "metadata": {"name": key.name, "namespace": key.namespace},
        }
        if key.kind == CRD:
            plural, _, group = key.name.partition(".")
            obj["spec"] = {
                "group": group,
                "names": {"kind": self._kinds_by_plural.get(plural, plural)},
            }
        return obj

    @cached_property
    def _kinds_by_plural(self) -> dict[str, str]:
        """The kinds that the syncs deploy. Those in another cluster are not in the discovery of this one."""
        kinds = set()
        for sync in self._whole_syncs():
            kinds |= {key.kind for key in self._entries(sync)}
        return {plural_of(kind).lower(): kind for kind in kinds}

    @staticmethod
    def _controller_namespace(application: Sync) -> str:
        return application.resource.text("status.controllerNamespace") or application.key.namespace

    def _argo_cd_settings(self, namespace: str) -> str:
        cluster = self._objects.cluster
        try:
            self._objects.require_copied("configmaps")
            config_maps = cluster.client.resource("v1", "ConfigMap").list(
                namespace, fields="metadata.name=argocd-cm"
            )
        except RequestError, NotEvaluated:
            self.unread.append(f"ConfigMap {namespace}/argocd-cm")
            return ""

        data = (config_maps[0].get("data") if config_maps else None) or {}
        return "\n".join([*data, data.get("resource.customizations", "")])


def _without_inventory(obj: Object) -> Object:
    """Returns a sync without the lists and maps of its status. `ClusterReader._entries` reads those from the whole."""
    status = obj.get("status") or {}
    scalars = {key: value for key, value in status.items() if not isinstance(value, dict | list)}
    return {**metadata_only(obj), "spec": obj.get("spec") or {}, "status": scalars}


def sign_of_bootstrap(need: Need) -> str:
    """Says that a needed object is older than the sync that manages it, which has then only adopted it."""
    for provider in need.providers:
        if not isinstance(provider.origin, Resource):
            continue

        created = provider.origin.text("metadata.creationTimestamp")
        managed = provider.step.sync.resource.text("metadata.creationTimestamp")
        if created and managed and seconds_of(created) + _HEAD_START < seconds_of(managed):
            return f"{provider.origin.key} is older than {provider.step.sync.key}, so a script may have installed it"
    return ""
