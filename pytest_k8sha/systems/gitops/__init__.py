"""Support for Argo CD and Flux."""

from pytest_k8sha.extension import AddOn, DriftRule, Lazy, LintSupport, System

SYSTEM = System(
    "Argo CD and Flux",
    __name__,
    provides=[
        AddOn(
            namespaces=["argocd", "flux-system"],
            drift_rules=[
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
            ],
            readiness_rules=Lazy.part(".readiness_rules:READINESS_RULES"),
        ),
        Lazy("DeploymentTool", ".deployment_tools:DEPLOYMENT_TOOLS"),
        LintSupport(release_kinds=Lazy.part(".releases:RELEASE_KINDS")),
    ],
)
