"""The resources of Flux and Argo CD that deploy manifests from a chart or a repository."""

from pytest_k8sha.rules.lint.skipped import ReleaseKind

RELEASE_KINDS = [
    ReleaseKind("helm.toolkit.fluxcd.io", "HelmRelease"),
    ReleaseKind("kustomize.toolkit.fluxcd.io", "Kustomization"),
    ReleaseKind("argoproj.io", "Application"),
    ReleaseKind("argoproj.io", "ApplicationSet"),
]
