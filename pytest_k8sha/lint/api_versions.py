"""The built-in kinds with the apiVersion that serves each, and the detection of a removed or misspelt one."""

from __future__ import annotations

from dataclasses import dataclass
from difflib import get_close_matches
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import object_types
from pytest_k8sha.core.kubernetes.objects import group_in
from pytest_k8sha.core.yaml_io.tree import Node

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_KINDS = {
    "v1": "ConfigMap Endpoints LimitRange Namespace Node PersistentVolume PersistentVolumeClaim Pod PodTemplate "
    "ReplicationController ResourceQuota Secret Service ServiceAccount",
    "apps/v1": "DaemonSet Deployment ReplicaSet StatefulSet",
    "batch/v1": "CronJob Job",
    "autoscaling/v2": "HorizontalPodAutoscaler",
    "policy/v1": "PodDisruptionBudget",
    "networking.k8s.io/v1": "Ingress IngressClass NetworkPolicy",
    "rbac.authorization.k8s.io/v1": "ClusterRole ClusterRoleBinding Role RoleBinding",
    "apiextensions.k8s.io/v1": "CustomResourceDefinition",
    "apiregistration.k8s.io/v1": "APIService",
    "admissionregistration.k8s.io/v1": "MutatingWebhookConfiguration ValidatingWebhookConfiguration "
    "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding",
    "flowcontrol.apiserver.k8s.io/v1": "FlowSchema PriorityLevelConfiguration",
    "scheduling.k8s.io/v1": "PriorityClass",
    "node.k8s.io/v1": "RuntimeClass",
    "discovery.k8s.io/v1": "EndpointSlice",
    "storage.k8s.io/v1": "CSIDriver StorageClass",
    "coordination.k8s.io/v1": "Lease",
    "certificates.k8s.io/v1": "CertificateSigningRequest",
}
SERVED = {kind: version for version, kinds in _KINDS.items() for kind in kinds.split()}
"""The apiVersion of each kind. HorizontalPodAutoscaler is also served as ``autoscaling/v1``."""
GROUPS = frozenset({"extensions", *(version.rpartition("/")[0] for version in _KINDS)})

UNCHANGED = frozenset(
    f"{_KINDS['apps/v1']} {_KINDS['rbac.authorization.k8s.io/v1']} PodDisruptionBudget CronJob NetworkPolicy "
    "IngressClass PriorityClass StorageClass".split()
)
"""Kinds whose earlier versions have the same fields."""

_SHORT_NAMES = {
    "cm": "ConfigMap",
    "crd": "CustomResourceDefinition",
    "ds": "DaemonSet",
    "hpa": "HorizontalPodAutoscaler",
    "pdb": "PodDisruptionBudget",
    "pv": "PersistentVolume",
    "pvc": "PersistentVolumeClaim",
    "sts": "StatefulSet",
    "svc": "Service",
}
_BY_LOWER_CASE = {kind.lower(): kind for kind in SERVED} | _SHORT_NAMES


@dataclass(frozen=True)
class NotServed:
    """Why the API server has no match for an object. ``field`` is ``apiVersion`` or ``kind``."""

    field: str
    message: str
    remedy: str


@cache
def class_of(version: str, kind: str) -> str:
    """Returns the client's class for a built-in kind in a served version, or an empty string."""
    name = object_types.class_of(version, kind) if version.islower() else ""
    if not name or not {"apiVersion", "metadata"} <= object_types.fields(name).keys():
        return ""  # the client also has classes for parts of objects, such as V1Container
    if kind not in SERVED or group_in(version) == group_in(SERVED[kind]):
        return name
    return ""


@cache
def not_served(version: str, kind: str) -> NotServed | None:
    """Returns why a kind is not served. None if it is, or if a CRD or another tool may define it."""
    group = group_in(version)
    if class_of(version, kind) or (version, kind) == ("v1", "Event"):
        return None
    if kind == "PodSecurityPolicy" and group in GROUPS:
        remedy = "remove it, and label the namespace for Pod Security Admission"
        return NotServed("kind", f"no current Kubernetes serves {kind}", remedy)

    if kind in SERVED:
        misspelt = get_close_matches(group.lower(), [group_in(SERVED[kind])], cutoff=0.9)
        # A custom resource may have the name of a built-in kind. Its group contains a dot.
        may_be_custom = "." in group and group not in GROUPS and not misspelt
        if may_be_custom and not object_types.class_of(version, kind):
            return None

        message = f"no current Kubernetes serves {kind} as {version}"
        return NotServed("apiVersion", message, f"write apiVersion: {SERVED[kind]}")
    if group not in GROUPS:
        return None
    return _unknown_kind(version, kind)


def read_as_served(root: Node, version: str, kind: str) -> str:
    """Returns the served class with which an object can be checked, if any. An Ingress gets the fields of v1."""
    if kind == "Ingress":
        _convert_backends(root)

    is_last_beta = kind == "HorizontalPodAutoscaler" and version == "autoscaling/v2beta2"
    has_same_fields = kind in {*UNCHANGED, "Ingress"} or is_last_beta
    return class_of(SERVED[kind], kind) if has_same_fields else ""


def _convert_backends(node: Node) -> None:
    """Rewrites a beta Ingress in place with the fields of v1: ``serviceName`` and ``servicePort`` become
    ``service``, ``spec.backend`` becomes ``defaultBackend``, and each path gets a ``pathType``."""
    fields = node.entries
    new = partial(Node, field=node.field, mark=(node.line, node.column), end=node.end)
    for child in (*fields.values(), *node.members):
        _convert_backends(child)

    if node.text("serviceName") and node.get("servicePort"):
        port = new({"name" if node.text("servicePort") else "number": fields.pop("servicePort")})
        fields["service"] = new({"name": fields.pop("serviceName"), "port": port})
    elif "backend" in fields and node.name == "spec":
        fields["defaultBackend"] = fields.pop("backend")
    elif "backend" in fields and node.name.startswith("paths"):
        fields.setdefault("pathType", new("ImplementationSpecific"))


def _unknown_kind(version: str, kind: str) -> NotServed | None:
    """Reports an unknown kind in a built-in group if it resembles a known kind, or if its group is one of the oldest.
    Otherwise it may be newer than the linter."""
    names = get_close_matches(kind[:80].lower(), _BY_LOWER_CASE, n=1, cutoff=0.8)
    message = f"{version} has no kind {kind[:80]!r}"
    # An alpha or beta version may have a new kind with a similar name, such as LeaseCandidate.
    if names and (version in _KINDS or kind.lower() in _BY_LOWER_CASE):
        intended_kind = _BY_LOWER_CASE[names[0]]
        also = (
            "" if class_of(version, intended_kind) else f" and apiVersion: {SERVED[intended_kind]}"
        )
        return NotServed("kind", message, f"write kind: {intended_kind}{also}")

    if version in _KINDS and "." not in version:
        kinds = _KINDS[version].replace(" ", ", ")
        return NotServed(
            "kind",
            message,
            f"write the apiVersion of its own API group, or one of these kinds: {kinds}",
        )
    return None


def is_custom(obj: Object) -> bool:
    """Whether an object is a custom resource, and not one of Kubernetes' own kinds."""
    return "." in obj["apiVersion"] and not class_of(obj["apiVersion"], obj["kind"])
