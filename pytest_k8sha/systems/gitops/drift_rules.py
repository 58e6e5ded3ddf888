"""The labels and annotations in which Argo CD and Flux record a cluster's Application, Kustomization or HelmRelease."""

from pytest_k8sha.disaster_recovery.multicluster.drift import DriftRule

DRIFT_RULES = [
    DriftRule(
        labels=(
            "app.kubernetes.io/instance",
            "argocd.argoproj.io/instance",
            "kustomize.toolkit.fluxcd.io/name",
            "kustomize.toolkit.fluxcd.io/namespace",
            "helm.toolkit.fluxcd.io/name",
            "helm.toolkit.fluxcd.io/namespace",
        ),
        annotations=("argocd.argoproj.io/tracking-id", "argocd.argoproj.io/installation-id"),
    )
]
