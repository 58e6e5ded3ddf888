"""The resource with which K3s and RKE2 deploy a Helm chart."""

from pytest_k8sha.rules.lint.skipped import ReleaseKind

RELEASE_KINDS = [ReleaseKind("helm.cattle.io", "HelmChart")]
