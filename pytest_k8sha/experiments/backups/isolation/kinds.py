"""Selects the objects of a test restore: those that are known to have no effect outside the restored namespaces.

Any other object may take over an address of the original, repeat its work, or represent an external resource that the
cleanup of the copy would delete. Only the controller of a custom resource knows, so none of those is listed here.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

NETWORK_POLICY = "NetworkPolicy.networking.k8s.io"

_HARMLESS = frozenset(
    {
        "ConfigMap",
        "Endpoints",
        "LimitRange",
        "Namespace",
        "PersistentVolumeClaim",
        "Pod",
        "PodTemplate",
        "ResourceQuota",
        "Secret",
        "Service",
        "ServiceAccount",
        "ControllerRevision.apps",
        "DaemonSet.apps",
        "Deployment.apps",
        "ReplicaSet.apps",
        "StatefulSet.apps",
        "EndpointSlice.discovery.k8s.io",
        "HorizontalPodAutoscaler.autoscaling",
        "PodDisruptionBudget.policy",
        "Role.rbac.authorization.k8s.io",
        "RoleBinding.rbac.authorization.k8s.io",
        NETWORK_POLICY,
        # Only the restore of a whole cluster has these, and it goes to a cluster that k8sha created.
        "ClusterRole.rbac.authorization.k8s.io",
        "ClusterRoleBinding.rbac.authorization.k8s.io",
        "CustomResourceDefinition.apiextensions.k8s.io",
        "PersistentVolume",
        "PriorityClass.scheduling.k8s.io",
        "RuntimeClass.node.k8s.io",
        "StorageClass.storage.k8s.io",
        "ValidatingAdmissionPolicy.admissionregistration.k8s.io",
        "ValidatingAdmissionPolicyBinding.admissionregistration.k8s.io",
    }
)

_INTERNAL_SERVICE_TYPES = frozenset({"ClusterIP", "NodePort", "ExternalName"})
"""The copy of a NodePort Service gets a new port, to which no client connects."""

_INERT_PREFIXES = frozenset(
    {
        "",  # a key without a prefix is private to the user
        "app.kubernetes.io",
        "argocd.argoproj.io",
        "cnpg.io",
        "config.kubernetes.io",
        "helm.sh",
        "k8sha.dev",
        "kubectl.kubernetes.io",
        "kubernetes.io",
        "kustomize.toolkit.fluxcd.io",
        "meta.helm.sh",
        "objectset.rio.cattle.io",
        "prometheus.io",
        "service.alpha.kubernetes.io",
        "service.kubernetes.io",
    }
)
"""The prefixes of annotations that make no controller publish a Service, as those of ExternalDNS do."""

_GKE_DEFAULT = ("cloud.google.com/neg", '{"ingress":true}')
"""GKE adds this to Services. It takes effect only with an Ingress."""


def left_out(
    objects: Mapping[Key, Object], allowed: Collection[str], *, isolated: bool
) -> dict[Key, str]:
    """Returns the objects that a test restore must not create, each with the reason. ``allowed`` has the kinds that
    the user wants anyway, with or without their API group."""
    reasons = {}
    for key, obj in objects.items():
        if key.kind in allowed or key.qualified in allowed:
            continue

        if isolated and key.qualified == NETWORK_POLICY:
            reasons[key] = "network policies add up, so it could end the isolation of the pods"
        elif effect := _possible_effect(key, obj):
            reasons[key] = f"{effect}; to restore it, allow the kind {key.qualified}"
    return reasons


def is_known(key: Key) -> bool:
    """Whether it is known what the objects of a kind do."""
    return key.qualified in _HARMLESS


def _possible_effect(key: Key, obj: Object) -> str:
    """Returns why an object is not known to be harmless; empty if it is."""
    if not is_known(key):
        return "its kind may have effects outside the restored namespace"
    if key.qualified == "Service":
        return _exposure(obj)

    if key.qualified == "PersistentVolume":
        is_on_node = value_at(obj, "spec.hostPath") or value_at(obj, "spec.local")
        return "" if is_on_node else "its storage may be that of the original"
    return ""


def _exposure(service: Object) -> str:
    """Returns how the copy of a Service may get the traffic of the original; empty if it cannot."""
    service_type = value_at(service, "spec.type") or "ClusterIP"
    if service_type not in _INTERNAL_SERVICE_TYPES or value_at(service, "spec.externalIPs"):
        return "it has an external address"

    for name, value in annotations_of(service).items():
        prefix, _, _ = name.rpartition("/")
        if prefix not in _INERT_PREFIXES and (name, value) != _GKE_DEFAULT:
            return f"its annotation {name} may publish it"
    return ""
