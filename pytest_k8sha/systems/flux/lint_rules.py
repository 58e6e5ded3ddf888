"""The rules for the Kustomizations and HelmReleases of Flux."""

from collections.abc import Iterator

from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.for_systems.federation import NOT_PLACED, REJECTED

KUSTOMIZE = "kustomize.toolkit.fluxcd.io"
HELM = "helm.toolkit.fluxcd.io"
_NOT_CONTENT = {"interval", "retryInterval", "timeout", "dependsOn"}


@lint_rule(NOT_PLACED, REJECTED, kinds=[(KUSTOMIZE, "Kustomization"), (HELM, "HelmRelease")])
def release(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a dependency cycle, an invalid kubeConfig, and two Kustomizations that do the same in one cluster."""
    spec = obj.get("spec") or {}
    at = FieldPath(obj, ("spec",))
    if _depends_on_itself(obj, scope):
        message = "its dependencies lead back to it, so Flux never applies it"
        remedy = "remove one dependency of the cycle, but keep those that bring something needed, such as a CRD"
        yield NOT_PLACED.failed("dependency-cycle", at / "dependsOn", message, remedy)

    if "kubeConfig" in spec and len({"secretRef", "configMapRef"} & spec["kubeConfig"].keys()) != 1:
        message = (
            "the API server rejects it: kubeConfig needs exactly one of secretRef and configMapRef"
        )
        remedy = "name the cluster's kubeconfig under secretRef.name"
        yield REJECTED.failed("invalid-kubeconfig", at / "kubeConfig", message, remedy)

    if obj["kind"] == "Kustomization" and spec.get("kubeConfig") and spec.get("sourceRef"):
        siblings = scope.by_name(KUSTOMIZE, "Kustomization", obj["metadata"]["namespace"])
        duplicates = (
            name
            for name, other in siblings.items()
            if name < name_of(obj) and _content(other) == _content(obj)
        )
        duplicate = next(duplicates, "")
        if duplicate:
            message = (
                f"it applies the same files to the same cluster as the Kustomization {duplicate}"
            )
            remedy = "name the kubeconfig of the cluster that it is meant for"
            yield NOT_PLACED.failed("same-cluster", at / "kubeConfig", message, remedy, "warning")


def _content(obj: Object) -> Object:
    """Returns the fields of a spec that decide what is applied where, and not when."""
    return {key: value for key, value in (obj.get("spec") or {}).items() if key not in _NOT_CONTENT}


def _depends_on_itself(obj: Object, scope: Scope) -> bool:
    pending = [obj]
    visited = set[tuple[str, str]]()
    while pending:
        current = pending.pop()
        for dependency in value_at(current, "spec.dependsOn") or []:
            namespace = dependency.get("namespace") or current["metadata"]["namespace"]
            name = dependency["name"]
            # An expression replaces the test for Ready, so it may hold for an object that still waits.
            if (namespace, name) in visited or dependency.get("readyExpr"):
                continue

            required = scope.by_name(group_of(obj), obj["kind"], namespace).get(name)
            if required:
                visited.add((namespace, name))
                pending.append(required)

    return (obj["metadata"]["namespace"], name_of(obj)) in visited


LINT_RULES = [LintRules.of(__name__)]
RULES = LINT_RULES[0].objects
