"""The API versions that Kubernetes no longer serves: beta versions since 1.16, and alpha versions since 1.35.

The source is ``APILifecycleRemoved`` and ``register.go`` in the module ``k8s.io/api``.
"""

from __future__ import annotations

from dataclasses import dataclass

from pytest_k8sha.core.text import plural_of
from pytest_k8sha.lint.api_versions import SERVED

_FLOW_CONTROL = "FlowSchema PriorityLevelConfiguration"
_APPS = "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet"
_REMOVED = (
    (16, "apps/v1beta1", "ControllerRevision Deployment StatefulSet"),
    (16, "apps/v1beta2", _APPS),
    (16, "extensions/v1beta1", "DaemonSet Deployment NetworkPolicy ReplicaSet"),
    (
        22,
        "admissionregistration.k8s.io/v1beta1",
        "MutatingWebhookConfiguration ValidatingWebhookConfiguration",
    ),
    (22, "apiextensions.k8s.io/v1beta1", "CustomResourceDefinition"),
    (22, "apiregistration.k8s.io/v1beta1", "APIService"),
    (22, "authentication.k8s.io/v1beta1", "TokenReview"),
    (22, "authorization.k8s.io/v1beta1", "LocalSubjectAccessReview SubjectAccessReview"),
    (22, "authorization.k8s.io/v1beta1", "SelfSubjectAccessReview SelfSubjectRulesReview"),
    (22, "certificates.k8s.io/v1beta1", "CertificateSigningRequest"),
    (22, "coordination.k8s.io/v1beta1", "Lease"),
    (22, "extensions/v1beta1", "Ingress"),
    (22, "networking.k8s.io/v1beta1", "Ingress IngressClass"),
    (22, "rbac.authorization.k8s.io/v1beta1", "ClusterRole ClusterRoleBinding Role RoleBinding"),
    (22, "scheduling.k8s.io/v1beta1", "PriorityClass"),
    (22, "storage.k8s.io/v1beta1", "CSIDriver CSINode StorageClass VolumeAttachment"),
    (25, "autoscaling/v2beta1", "HorizontalPodAutoscaler"),
    (25, "batch/v1beta1", "CronJob"),
    (25, "discovery.k8s.io/v1beta1", "EndpointSlice"),
    (25, "events.k8s.io/v1beta1", "Event"),
    (25, "node.k8s.io/v1beta1", "RuntimeClass"),
    (25, "policy/v1beta1", "PodDisruptionBudget PodSecurityPolicy"),
    (26, "autoscaling/v2beta2", "HorizontalPodAutoscaler"),
    (26, "flowcontrol.apiserver.k8s.io/v1beta1", _FLOW_CONTROL),
    (27, "storage.k8s.io/v1beta1", "CSIStorageCapacity"),
    (29, "flowcontrol.apiserver.k8s.io/v1beta2", _FLOW_CONTROL),
    (32, "flowcontrol.apiserver.k8s.io/v1beta3", _FLOW_CONTROL),
    (33, "authentication.k8s.io/v1beta1", "SelfSubjectReview"),
    (
        34,
        "admissionregistration.k8s.io/v1beta1",
        "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding",
    ),
    (35, "certificates.k8s.io/v1alpha1", "PodCertificateRequest"),
    (35, "storage.k8s.io/v1alpha1", "VolumeAttributesClass"),
    (35, "storagemigration.k8s.io/v1alpha1", "StorageVersionMigration"),
    (36, "scheduling.k8s.io/v1alpha1", "Workload"),
    (37, "certificates.k8s.io/v1alpha1", "ClusterTrustBundle"),
    (37, "networking.k8s.io/v1beta1", "IPAddress ServiceCIDR"),
    (37, "scheduling.k8s.io/v1alpha2", "PodGroup Workload"),
    (37, "storage.k8s.io/v1beta1", "VolumeAttributesClass"),
)
"""The minor version that stops serving an API version, that API version, and its kinds."""
_SUCCESSORS = {
    **SERVED,
    "ClusterTrustBundle": "certificates.k8s.io/v1beta1",
    "PodCertificateRequest": "certificates.k8s.io/v1beta1",
    "PodSecurityPolicy": "Pod Security Admission",
    "StorageVersionMigration": "storagemigration.k8s.io/v1beta1",
    "Workload": "scheduling.k8s.io/v1alpha2",
}


@dataclass(frozen=True)
class Removal:
    """One kind in one API version, which Kubernetes 1.``minor`` no longer serves."""

    minor: int
    group: str
    version: str
    kind: str

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}"

    @property
    def plural(self) -> str:
        return plural_of(self.kind.lower())

    @property
    def successor(self) -> str:
        """What to use instead: usually an API version."""
        if self.api_version == "scheduling.k8s.io/v1alpha2":
            return "scheduling.k8s.io/v1beta1"
        return _SUCCESSORS.get(self.kind, f"{self.group}/v1")

    @property
    def is_converted(self) -> bool:
        """Whether stored objects are sure to be available in the successor."""
        return "beta" in self.version and self.kind != "PodSecurityPolicy"

    def __str__(self) -> str:
        return f"{self.api_version} {self.kind}, which 1.{self.minor} removes"


def between(current: int, target: int) -> list[Removal]:
    """The removals after ``current``, up to and including ``target``."""
    return [
        Removal(minor, api_version.partition("/")[0], api_version.partition("/")[2], kind)
        for minor, api_version, kinds in _REMOVED
        for kind in kinds.split()
        if current < minor <= target
    ]
