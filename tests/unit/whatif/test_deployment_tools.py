"""What Argo CD and Flux prune, skip and recreate. tests/integration/gitops has these cases with the real programs."""

from __future__ import annotations

import json
from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.whatif.change import pruning, recreation
from pytest_k8sha.whatif.change.applying import Applier
from tests.unit.whatif.test_change_rules import FLUX, SYNC, keyed, obj

HOOK, HELM_HOOK = "argocd.argoproj.io/hook", {"helm.sh/hook": "pre-install"}
REPLACE = {SYNC: "Force=true,Replace=true"}


def argo(name="web", annotations=(), application="shop"):
    tracking = {"argocd.argoproj.io/tracking-id": f"{application}:/Service:shop/{name}"}
    return obj(name, annotations=tracking | dict(annotations))


def flux(annotations=()):
    return obj(
        "web",
        labels={f"{FLUX}/name": "shop", f"{FLUX}/namespace": "shop"},
        annotations=dict(annotations),
    )


def application(*options, **policy):
    spec = {"syncPolicy": {"syncOptions": list(options), **policy}}
    return redact(
        obj("shop", "Application", "argocd", spec) | {"apiVersion": "argoproj.io/v1alpha1"}
    )


def kustomization(**spec):
    return obj("shop", "Kustomization", spec=spec) | {"apiVersion": f"{FLUX}/v1"}


def snapshot(release):
    return ClusterSnapshot("x", "v1.34.0", "", {f"releases.{Key.of(release).group}": [release]}, {})


@pytest.mark.parametrize(
    ("live", "release", "is_deleted"),
    [
        (argo(), application(), True),
        (argo(), application("Prune=false"), False),
        (argo(application="argocd_shop"), application("Prune=false"), False),
        (argo(application="other"), application("Prune=false"), True),
        (argo(annotations={SYNC: "Prune=true"}), application("Prune=false"), True),
        (argo(), application(automated={}), False),
        (argo(), application(automated={"prune": True}), True),
        (argo(), application(automated={"enabled": False}), True),
        (argo(annotations=HELM_HOOK), application(), False),
        (flux(), kustomization(prune=True), True),
        (flux(), kustomization(prune=False), False),
        (flux({f"{FLUX}/prune": "Disabled"}), kustomization(prune=True), False),
        (flux({f"{FLUX}/ssa": "IfNotPresent"}), kustomization(prune=True), True),
        (flux(HELM_HOOK), kustomization(prune=True), True),
    ],
)
def test_pruning_follows_the_release(live, release, is_deleted):
    assert (
        pruning.plan(keyed(redact(live), release), {}, keyed(obj("web"))).deleted
        == [Key.of(live)] * is_deleted
    )


def test_a_change_that_turns_pruning_on_deletes():
    live = keyed(flux(), kustomization(prune=False))
    assert pruning.plan(live, keyed(kustomization(prune=True)), keyed(obj("web"))).deleted == [
        Key.of(flux())
    ]


@pytest.mark.parametrize(
    ("manager", "is_deleted"), [("argocd-controller", False), ("kubectl", True)]
)
def test_argo_cd_does_not_prune_a_definition(manager, is_deleted):
    definition = keyed(
        obj(
            "topics.example.com",
            "CustomResourceDefinition",
            "",
            managedFields=[{"manager": manager}],
        )
    )
    assert bool(pruning.plan(definition, {}, definition).deleted) is is_deleted


@pytest.mark.parametrize(
    ("annotations", "live", "options", "is_recreated"),
    [
        (REPLACE, argo(), (), True),
        ({}, argo(annotations=REPLACE), (), True),
        (REPLACE, argo(), ["ApplyOutOfSyncOnly=true"], False),
        (REPLACE, argo(application="other"), (), False),
        (REPLACE, flux(), (), False),
        ({SYNC: "Force=true"}, argo(), ["Replace=true"], True),
        ({SYNC: "Replace=true"}, argo(), ["Force=true"], False),
        ({HOOK: "PreSync"}, argo(), (), True),
        ({HOOK: "PreSync", f"{HOOK}-delete-policy": "HookFailed"}, argo(), (), False),
        (HELM_HOOK, argo(), (), True),
        (HELM_HOOK, obj("web"), (), False),
    ],
)
def test_a_change_to_another_object_recreates_what_each_sync_replaces(
    annotations, live, options, is_recreated
):
    desired, other = keyed(obj("web", annotations=annotations)), argo("other")
    keys = recreation.along_with(
        [Key.of(other)], desired, keyed(live, other), snapshot(application(*options))
    )
    assert list(keys) == [Key.of(live)] * is_recreated


@pytest.mark.parametrize(("live", "options"), [(argo(), ["ServerSideApply=true"]), (flux(), ())])
def test_the_force_option_of_argo_cd_needs_its_client_side_apply(live, options):
    manifest = obj("web", annotations={SYNC: "Force=true"})
    assert not recreation.if_invalid(manifest, live, snapshot(application(*options)))


def applier(live, release, *answers):
    client = Mock(**{"get.return_value": redact(live), "request.side_effect": answers})
    client.discovery.find.return_value.qualified = "services"
    return Applier(client, snapshot(release), keyed(live), (), ())


@pytest.mark.parametrize(
    ("live", "annotations"), [(flux(), {f"{FLUX}/ssa": "IfNotPresent"}), (argo(), {HOOK: "Skip"})]
)
def test_a_skipped_manifest_is_not_applied(live, annotations):
    effects = applier(live, application()).apply(
        obj("web", spec={"type": "NodePort"}, annotations=annotations), None
    )
    assert [str(effect.verdict) for effect in effects] == ["not evaluated"]


def test_the_tracking_annotation_is_not_a_change():
    live = argo(
        annotations={"kubectl.kubernetes.io/last-applied-configuration": json.dumps(argo())}
    )
    assert list(applier(live, application()).apply(obj("web"), None)) == []


def test_a_forced_object_that_cannot_be_created_again_is_a_change():
    """Otherwise the copy is not read again, and the deletion goes unnoticed."""
    invalid = ApiError(422, method="PUT", path="web", message="the port is out of range")
    writer = applier(flux(), kustomization(force=True), invalid, {}, invalid)
    assert [
        effect.code for effect in writer.apply(obj("web", spec={"ports": [{"port": 70000}]}), None)
    ] == ["rejected"]
    assert writer.changed == {Key.of(flux())}


@pytest.mark.parametrize(
    ("policy", "field"), [("Override", "spec.patches"), ("IfNotPresent", ""), ("Ignore", "")]
)
def test_an_object_that_flux_does_not_update_is_patched_directly(policy, field):
    change = changes.patch(flux({f"{FLUX}/ssa": policy}), {})
    assert (change.patch_field, bool(change.managed_by)) == (field, bool(field))
