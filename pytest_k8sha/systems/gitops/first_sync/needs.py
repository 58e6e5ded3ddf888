"""What an object needs to be applied and to become healthy, and what it provides, whichever tool deploys it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.models.admission.admission_requests import Request
from pytest_k8sha.models.workloads.pod_references import references
from pytest_k8sha.systems.gitops.first_sync import generated
from pytest_k8sha.systems.gitops.first_sync.graph import Graph, Need, Provider, Step, awaited
from pytest_k8sha.systems.gitops.first_sync.model import (
    SOURCE_GROUP,
    SYNC_KINDS,
    Key,
    definition_key,
    namespace_key,
    operator_key,
)

if TYPE_CHECKING:
    from pytest_k8sha.systems.gitops.first_sync.model import (
        Installation,
        RemotePackage,
        Resource,
        Sync,
    )

CLAIM = "PersistentVolumeClaim"
CONSUMER = "a pod that uses the claim"
WEBHOOK = "the server of the webhook"
"""Like `CONSUMER`, the kind in the key of a need that is no single object."""

_GROUPS = {
    "PriorityClass": "scheduling.k8s.io",
    "RuntimeClass": "node.k8s.io",
    "CSIDriver": "storage.k8s.io",
}
_DEFAULT_CLASS = "(default)"


def storage_class_key(name: str) -> Key:
    return Key("storage.k8s.io", "StorageClass", "", name)


class SyncPlan(Graph):
    """A graph to which each tool adds its resources, in its own order."""

    def __init__(self, installation: Installation) -> None:
        super().__init__()
        self.installation = installation
        self.created = {sync: self.step(sync) for sync in installation.syncs.values()}
        self.started = {sync: self.step(sync) for sync in installation.syncs.values()}
        self.ready = {sync: self.step(sync, start) for sync, start in self.started.items()}
        self.applied: dict[Resource, Step] = {}
        self.healthy: dict[Resource, Step] = {}
        self.packages: dict[RemotePackage, Step] = {}
        """The step after which the CRDs of each package are there."""

        self._by_key = {("", resource.key): resource for resource in installation.existing}
        for sync, resource in installation.resources():
            self._by_key[sync.destination, resource.key] = resource

    def require_definition(self, step: Step, resource: Resource, doubt: str = "") -> None:
        if resource.is_custom:
            self.require(step, definition_key(*resource.kind), resource, resource.doubt or doubt)

    def add(self, resource: Resource, applied: Step) -> Step:
        """Adds a resource that a step applies, and returns the step after which it is healthy."""
        key = resource.key
        sync = applied.sync
        healthy = self.step(sync, applied)
        self.applied[resource] = applied
        self.healthy[resource] = healthy

        self.require_definition(applied, resource)
        may_be_cluster_scoped = resource.is_custom and not resource.text("metadata.namespace")
        if key.namespace and not may_be_cluster_scoped:
            self.require(applied, namespace_key(key.namespace), resource, resource.doubt)

        if resource.kind in SYNC_KINDS:
            child = self.installation.syncs.get(key)
            if child and not sync.destination and not self.installation.is_root(child):
                self.created[child].after[:] = [applied]
                self.started[child].after[:] = [applied]
            return healthy

        for provided in _provided(resource):
            self.provide(provided, Provider(healthy, resource, resource.doubt))

        for needed in _needed(resource):
            self.require(healthy, needed, resource, _doubt(resource, needed))
            if needed.kind == CLAIM:
                self.provide(needed._replace(kind=CONSUMER), Provider(applied, resource))

        if key.kind == CLAIM and self._waits_for_consumer(sync, resource):
            self.require(healthy, key._replace(kind=CONSUMER), resource, resource.doubt)
        return healthy

    def wait_for(self, step: Step, resource: Resource) -> None:
        """Makes a step wait until a resource is healthy. Neither tool waits for a sync that deploys itself."""
        step.after.append(self.healthy[resource])
        child = self.installation.syncs.get(resource.key)
        if child and not step.sync.destination and not self.installation.is_root(child):
            step.after.append(self.ready[child])

    def _waits_for_consumer(self, sync: Sync, claim: Resource) -> bool:
        for key in _storage_classes(claim.obj):
            storage_class = self._by_key.get((sync.destination, key))
            if storage_class:
                return storage_class.text("volumeBindingMode") == "WaitForFirstConsumer"
        return False

    def add_webhooks(self) -> None:
        """Adds the needs for the servers of webhooks. Call it once all resources are added."""
        needs = set(self.needs())
        order = self.order()
        for resource, registered in self.applied.items():
            if not resource.key.kind.endswith("WebhookConfiguration"):
                continue

            for webhook in resource.obj.get("webhooks") or ():
                if webhook.get("failurePolicy") != "Ignore":
                    self._add_webhook(webhook, registered, needs, order)

    def _add_webhook(
        self, webhook: Object, registered: Step, needs: set[Need], order: set[Need]
    ) -> None:
        """Adds a need to each object that a webhook's server waits for, and that is applied after the webhook."""
        cluster = registered.sync.destination
        key = Key("", WEBHOOK, "", str(webhook.get("name")))

        prerequisites: set[Step] = set()
        for service, server in self._servers(webhook, cluster):
            healthy = self.healthy[server]
            serving = self.step(healthy.sync, healthy, self.applied[service])
            self.provide(key, Provider(serving, server, server.doubt))
            prerequisites.update(awaited(serving, needs))

        for resource, step in self.applied.items():
            if step is registered or step not in prerequisites or step.sync.destination != cluster:
                continue
            if self._intercepts(webhook, resource, cluster) and registered in awaited(step, order):
                may_be_exempt = resource.is_unread and webhook.get("objectSelector")
                doubt = f"the labels of {resource.key} were not read" if may_be_exempt else ""
                self.require(step, key, resource, resource.doubt or doubt)

    def _servers(self, webhook: Object, cluster: str) -> Iterator[tuple[Resource, Resource]]:
        """Yields the Service of a webhook with each workload behind it."""
        target = value_at(webhook, "clientConfig.service") or {}
        key = Key("", "Service", target.get("namespace", ""), target.get("name", ""))
        service = self._by_key.get((cluster, key))
        if service is None or service not in self.applied:
            return

        selector = value_at(service.obj, "spec.selector")
        for resource, step in self.applied.items():
            is_near = resource.key.namespace == key.namespace and step.sync.destination == cluster
            if is_near and covers(selector, labels_of(built_in_template(resource.obj))):
                yield service, resource

    def _intercepts(self, webhook: Object, resource: Resource, cluster: str) -> bool:
        group, kind = resource.kind
        if group == "admissionregistration.k8s.io":  # the API server exempts these
            return False

        name = resource.key.name if kind == "Namespace" else resource.key.namespace
        declared = self._by_key.get((cluster, namespace_key(name)))
        namespace: Any = None
        if name:
            namespace = declared.obj if declared else {"metadata": {"name": name}}

        plural = plural_of(kind).lower()
        request = Request("CREATE", group, plural, namespace, labels_of(resource.obj))
        return bool(request.matched_by(webhook))


def _provided(resource: Resource) -> Iterator[Key]:
    yield resource.key
    yield from generated.secrets_of(resource)
    if resource.key.kind == "StorageClass" and is_default_class("StorageClass", resource.obj):
        yield storage_class_key(_DEFAULT_CLASS)


def _needed(resource: Resource) -> Iterator[Key]:
    """Yields the objects without which a resource does not become healthy."""
    obj = resource.obj
    key = resource.key
    if key.kind == CLAIM:
        yield from _storage_classes(obj)
    if key.group == SOURCE_GROUP and resource.text("spec.secretRef.name"):
        yield Key("", "Secret", key.namespace, resource.text("spec.secretRef.name"))
    if resource.kind in generated.KINDS:
        yield operator_key(key.group)
        yield from generated.inputs_of(resource)

    pod_spec = built_in_template(obj).get("spec")
    is_idle = value_at(obj, "spec.replicas") == 0 or value_at(obj, "spec.suspend")
    if not pod_spec or is_idle or key.kind == "CronJob":
        return

    for kind, name in dict.fromkeys(reference[:2] for reference in references(pod_spec)):
        if (kind, name) != ("ServiceAccount", "default"):
            yield Key.of(_GROUPS.get(kind, ""), kind, key.namespace, name)
    for template in value_at(obj, "spec.volumeClaimTemplates") or ():
        yield from _storage_classes(template)


def _doubt(resource: Resource, needed: Key) -> str:
    """Returns why a resource may not have to wait for the sync that provides an object."""
    if needed.name == _DEFAULT_CLASS:
        return "a new cluster may have a default class of its own"

    logs_in = resource.kind in generated.STORES or resource.key.group == SOURCE_GROUP
    if logs_in and needed.kind == "Secret":
        return "such credentials are often created by hand before the first sync"
    return resource.doubt


def _storage_classes(claim: Object) -> Iterator[Key]:
    """Yields the class that provisions the volume of a claim, unless the claim names its volume."""
    spec = claim.get("spec")
    if spec and not spec.get("volumeName") and spec.get("storageClassName") != "":
        yield storage_class_key(str(spec.get("storageClassName") or _DEFAULT_CLASS))
