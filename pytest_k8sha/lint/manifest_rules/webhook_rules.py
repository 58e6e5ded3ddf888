"""Applies the rules for admission webhooks to manifests, with pod templates in the place of pods."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Location, ref_of
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.selectors import label_keys
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.manifests import Manifests
    from pytest_k8sha.models.workloads.model import Inventory

_KINDS = ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration")
_CODES = frozenset(
    {
        "blocks-own-pods",
        "blocks-system-pods",
        "blocks-leases",
        "dependency-cycle",
        "missing-port",
        "timeout-exceeds-lease-deadline",
    }
)
"""What needs neither running pods nor the CA, which a controller often injects."""


def webhook_mistakes(manifests: Manifests) -> Iterator[Finding]:
    """Yields the failures as warnings: an installer or the webhook itself often adds exclusions later."""
    inventory = manifests.inventory
    configured = list(_with_services(inventory))
    if not configured:
        return

    from pytest_k8sha.models.admission import webhook_outages, webhooks  # few inputs need them

    namespaces = {name_of(obj): obj for obj in inventory.objects("", "Namespace")}
    hooks = []
    for configuration, webhook, service in configured:
        name = service["metadata"]["namespace"]
        home = namespaces.get(name, {"metadata": {"name": name}})
        pods = tuple(_pods(inventory, service))
        hooks.append(webhooks.Hook(name_of(configuration), webhook, pods, home, service))

    state = webhook_outages.ClusterState(hooks, namespaces)
    for hook, (configuration, webhook, _) in zip(hooks, configured, strict=True):
        codes = _CODES
        keys = label_keys(webhook.get("namespaceSelector"))
        if keys - {NAMESPACE_NAME}:  # the cluster may have such labels
            codes &= {"missing-port"}
        if "port" in webhook["clientConfig"]["service"]:  # LNT-115 compares a written port
            codes -= {"missing-port"}

        for finding in (*webhooks.judged([hook]), *webhook_outages.problems([hook], state)):
            if finding.is_failed and finding.code in codes:
                location = Location(f"webhooks[name={webhook['name']}]")
                yield replace(
                    finding, object=ref_of(configuration), location=location, severity="warning"
                )


def _with_services(inventory: Inventory) -> Iterator[tuple[Object, Object, Object]]:
    """Yields the configuration, the webhook and the Service of each webhook whose Service is in the manifests."""
    for kind in _KINDS:
        for configuration in inventory.objects("admissionregistration.k8s.io", kind):
            for webhook in configuration.get("webhooks") or ():
                reference = value_at(webhook, "clientConfig.service") or {}
                namespace = reference.get("namespace", "")
                services = inventory.indexes.objects_by_name("", "Service", namespace) or {}
                if reference.get("name") in services:
                    yield configuration, webhook, services[reference["name"]]


def _pods(inventory: Inventory, service: Object) -> Iterator[Object]:
    namespace = service["metadata"]["namespace"]
    selector = value_at(service, "spec.selector")
    if not selector:
        return

    for workload in inventory.indexes.template_labels(namespace).select({"matchLabels": selector}):
        metadata = {"name": workload.name, "namespace": namespace, "labels": workload.labels}
        yield {"metadata": metadata, "spec": workload.pod}
