"""Support for Argo CD and Flux."""

from typing import Any

from pytest_k8sha.extension import AddOn, DriftRule, Lazy, LintSupport, ReadinessRule, System


def _is_synced_and_healthy(status: dict[str, Any]) -> tuple[bool, str]:
    sync, health = (
        (status.get(part) or {}).get("status", "Unknown") for part in ("sync", "health")
    )
    is_ready = sync == "Synced" and health == "Healthy"
    return is_ready, f"its sync status is {sync}, its health {health}"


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
                    annotations=(
                        "argocd.argoproj.io/tracking-id",
                        "argocd.argoproj.io/installation-id",
                    ),
                )
            ],
            readiness_rules=[
                ReadinessRule("argoproj.io", ["Application"], _is_synced_and_healthy),
                ReadinessRule("argoproj.io", ["AppProject", "WorkflowTemplate"]),
            ],
        ),
        LintSupport(release_kinds=Lazy.part(".releases:RELEASE_KINDS")),
    ],
)
