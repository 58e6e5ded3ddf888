"""Finds the Capsule Tenant of a namespace. The labels are defined in ``pkg/api/meta/labels.go`` of Capsule."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.extension import K8shaError, NamespaceManager, labels_of, value_at
from pytest_k8sha.models.admission import admission_rules
from pytest_k8sha.models.rbac import grants, rbac_rules
from pytest_k8sha.models.tenants.discovery.namespace_owners import Owner
from pytest_k8sha.systems.capsule import CREATED_BY, TENANT_LABELS

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster

NAME = "Capsule"
GROUP_PREFIX = "capsule.clastix.io/"
PROVISIONER = "capsule-namespace-provisioner"
"""The default name of the ClusterRoleBinding that lets the users of Capsule create and patch namespaces."""
NAMESPACE_WEBHOOK_PATH = "/namespaces/validating"


def _owners(namespaces: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, Owner]]:
    """Yields the name and the Tenant of each namespace that has one, by an owner reference or else by a label."""
    for meta in namespaces:
        labels = meta.get("labels") or {}
        references = (
            owner for owner in meta.get("ownerReferences") or [] if owner.get("kind") == "Tenant"
        )
        tenants = [
            owner["name"]
            for owner in references
            if str(owner.get("apiVersion")).startswith(GROUP_PREFIX)
        ]
        tenants += [labels[key] for key in TENANT_LABELS if labels.get(key)]
        if tenants:
            yield meta["name"], Owner(tenants[0], f"Capsule's Tenant {tenants[0]}", NAME)


def _confining_webhook(cluster: ConnectedCluster, reason: str) -> str:
    """Returns the name of the webhook that confines a permission on namespaces; empty if there is none.

    ``reason`` is that of an access review. It must name a ClusterRoleBinding of Capsule.
    """
    namespace, name, _ = grants.granted_by(reason) or ("", "", "")
    if namespace or not name:
        return ""

    try:
        binding = cluster.resource(rbac_rules.API_VERSION, "ClusterRoleBinding").get(name)
        if name != PROVISIONER and CREATED_BY not in labels_of(binding):
            return ""
        configurations = cluster.snapshot.current(
            admission_rules.API, "ValidatingWebhookConfiguration"
        )
    except K8shaError:
        return ""

    for configuration in configurations:
        for webhook in configuration.get("webhooks") or []:
            if guards_namespaces(webhook):
                return str(webhook["name"])
    return ""


def guards_namespaces(webhook: Mapping[str, Any]) -> bool:
    """Whether this is Capsule's namespace webhook, and it fails closed on the creation and update of any namespace."""
    path = value_at(webhook, "clientConfig.service.path")
    address = path or value_at(webhook, "clientConfig.url") or ""
    operations = set()
    for rule in webhook.get("rules") or []:
        if "namespaces" in rule["resources"]:
            operations.update(rule["operations"])

    fails_open = webhook.get("failurePolicy") == "Ignore"
    has_selector = webhook.get("namespaceSelector") or webhook.get("objectSelector")
    if not address.endswith(NAMESPACE_WEBHOOK_PATH) or fails_open or has_selector:
        return False
    return "*" in operations or operations >= {"CREATE", "UPDATE"}


NAMESPACE_MANAGERS = [
    NamespaceManager(
        _owners,
        controls_label=lambda key: key in TENANT_LABELS,
        priority=30,
        quota_denial=r'denied the request: resource exceeds GlobalResourceQuota "(?P<name>[^"]+)"',
        confining_webhook=_confining_webhook,
        metadata_remedy="first list all labels and annotations that the namespaces need in the Tenant's "
        "spec.namespaceOptions.additionalMetadataList, because Capsule removes the others; then set "
        "spec.namespaceOptions.managedMetadataOnly: true",
    )
]
