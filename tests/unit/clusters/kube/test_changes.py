"""A change names its object, and what would revert it."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.results.fixes.fix_text import command, ownership_warnings

HELM = {"meta.helm.sh/release-name": "api", "meta.helm.sh/release-namespace": "shop"}
TRACKING = "argocd.argoproj.io/tracking-id"
INSTANCE = {"app.kubernetes.io/instance": "store"}
KUSTOMIZATION = {
    "kustomize.toolkit.fluxcd.io/name": "apps",
    "kustomize.toolkit.fluxcd.io/namespace": "flux",
}
RELEASE = {"helm.toolkit.fluxcd.io/name": "api", "helm.toolkit.fluxcd.io/namespace": "flux"}
OWNER = {"kind": "Kafka", "name": "events"}


def deployment(**metadata: Any) -> dict[str, Any]:
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "api", "namespace": "shop", **metadata},
    }


@pytest.mark.parametrize(
    ("metadata", "manager"),
    [
        ({}, ""),
        ({"labels": {**INSTANCE, "app.kubernetes.io/managed-by": "Helm"}}, ""),
        ({"annotations": HELM}, "Helm release shop/api"),
        ({"annotations": HELM, "labels": RELEASE}, "Flux HelmRelease flux/api"),
        ({"labels": KUSTOMIZATION}, "Flux Kustomization flux/apps"),
        (
            {
                "labels": KUSTOMIZATION,
                "annotations": {"kustomize.toolkit.fluxcd.io/reconcile": "disabled"},
            },
            "",
        ),
        (
            {"annotations": {TRACKING: "store:apps/Deployment:shop/api"}},
            "Argo CD Application store",
        ),
        ({"annotations": {TRACKING: "store:apps/Deployment:shop/other"}}, ""),
        (
            {"labels": INSTANCE, "managedFields": [{"manager": "argocd-controller"}]},
            "Argo CD Application store",
        ),
        (
            {"labels": RELEASE, "ownerReferences": [{**OWNER, "controller": True}]},
            "The controller of Kafka events",
        ),
        ({"ownerReferences": [OWNER]}, ""),
    ],
)
def test_the_manager_comes_from_the_metadata(metadata: dict[str, Any], manager: str) -> None:
    """Labels that any chart sets, and marks that were copied from another object, name no manager."""
    assert changes.patch(deployment(**metadata), {}).managed_by == manager


def test_a_new_object_belongs_in_the_source_of_its_workload() -> None:
    """Helm would not delete the new object, so the warning does not say that it would."""
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "api"}}
    fix = Fix("", (changes.create(budget, like=deployment(annotations=HELM)),))
    assert ownership_warnings(fix) == [
        "Helm release shop/api manages the related objects: add PodDisruptionBudget api there"
    ]


def test_a_deletion_names_the_group_and_the_namespace() -> None:
    """Another API group may have a kind of the same name."""
    assert command(changes.delete(deployment())) == "kubectl -n shop delete deployment.v1.apps api"
