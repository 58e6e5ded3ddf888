"""What a restore changes in the objects of a backup."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.backups.manifests import apply, backup, selection
from pytest_k8sha.experiments.backups.manifests.adaptation import adapt
from tests.restore_objects import NAMESPACE, by_key, claim, manifest, storage_class, volume

URL = {"clientConfig": {"url": "https://policy.invalid"}}


def applied(*objects, is_local=True):
    adapted = adapt(by_key(*objects), (), is_local=is_local, disconnect=not is_local)
    return [apply.clean(obj) for obj in adapted.objects.values()]


def annotated(obj, annotations):
    obj["metadata"]["annotations"] = annotations
    return obj


def test_a_claim_keeps_its_volume_but_not_its_old_binding():
    binding = {"pv.kubernetes.io/bind-completed": "yes", "volume.kubernetes.io/selected-node": "a"}
    bound = annotated(claim("db", volumeName="disk"), binding | {"team": "depot"})

    restored, _ = applied(bound, volume("disk"))

    assert restored["metadata"]["annotations"] == {"team": "depot"}
    assert restored["spec"]["volumeName"] == "disk"


def test_a_real_provisioner_gets_no_volume_that_it_would_delete():
    disk = volume("disk", persistentVolumeReclaimPolicy="Delete")
    annotated(disk, {"pv.kubernetes.io/provisioned-by": "disks.example.com"})

    assert applied(claim("db", volumeName="disk"), disk, is_local=False) == [claim("db")]


@pytest.mark.parametrize(("phase", "uid"), [("Bound", None), ("Released", "old")])
def test_only_a_released_volume_keeps_the_uid_of_its_claim(phase, uid):
    disk = volume("disk", persistentVolumeReclaimPolicy="Retain", claimRef={"uid": "old"})

    (restored,) = applied(disk | {"status": {"phase": phase}})

    assert restored["spec"]["claimRef"].get("uid") == uid


@pytest.mark.parametrize(
    ("status", "count"),
    [
        ({"completionTime": "2026-01-01T00:00:00Z"}, 0),
        ({"conditions": [{"type": "Failed", "status": "True"}]}, 0),
        ({"active": 1}, 1),
    ],
)
def test_a_finished_job_does_not_run_again(status, count):
    assert len(applied(manifest("Job", "migrate", "batch/v1", status=status))) == count


def test_a_pod_loses_its_old_token_and_its_debug_container():
    volumes = [{"name": "default-token-x7k2p"}, {"name": "data"}]
    spec = {"volumes": volumes, "containers": [{"volumeMounts": list(volumes)}]}

    (pod,) = applied(manifest("Pod", "web", spec=spec | {"ephemeralContainers": [{"name": "sh"}]}))

    assert pod["spec"] == {"volumes": volumes[1:], "containers": [{"volumeMounts": volumes[1:]}]}


def test_a_token_secret_is_restored_without_its_token():
    secret = manifest(
        "Secret", "ci", type="kubernetes.io/service-account-token", data={"token": "eA=="}
    )
    account = {"kubernetes.io/service-account.name": "ci"}

    (restored,) = applied(annotated(secret, account | {"kubernetes.io/service-account.uid": "old"}))

    assert (restored["data"], restored["metadata"]["annotations"]) == ({}, account)


def test_a_cluster_that_cannot_be_sealed_calls_no_webhook_url():
    webhooks = [URL, {"clientConfig": {"service": {"name": "policy"}}}]
    admission = manifest(
        "MutatingWebhookConfiguration", "a", "admissionregistration.k8s.io/v1", webhooks=webhooks
    )
    spec = {"conversion": {"strategy": "Webhook", "webhook": URL}}
    definition = manifest("CustomResourceDefinition", "a", "apiextensions.k8s.io/v1", spec=spec)

    admission, definition = applied(admission, definition, is_local=False)

    assert admission["webhooks"][0]["matchConditions"][0]["expression"] == "false"
    assert admission["webhooks"][1] == webhooks[1]
    assert definition["spec"]["conversion"] == {"strategy": "None"}


def test_values_of_v1beta1_are_converted():
    webhooks = [{"sideEffects": "Unknown"}]
    admission = manifest(
        "MutatingWebhookConfiguration", "a", "admissionregistration.k8s.io/v1", webhooks=webhooks
    )
    spec = {"preserveUnknownFields": True, "versions": [{}]}
    definition = manifest("CustomResourceDefinition", "a", "apiextensions.k8s.io/v1", spec=spec)

    admission, definition = applied(admission, definition)

    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    assert admission["webhooks"] == [{"sideEffects": "None"}]
    assert definition["spec"] == {"versions": [{"schema": {"openAPIV3Schema": schema}}]}


@pytest.mark.parametrize(
    "invalid",
    [
        claim("db", volumeName=["disk"]),
        manifest("Job", "a", "batch/v1", status={"conditions": ["Failed"]}),
    ],
)
def test_a_field_of_the_wrong_type_is_an_error_in_the_file(invalid, tmp_path):
    (tmp_path / "object.json").write_text(json.dumps(invalid))

    with pytest.raises(FileProblems):
        backup.read(tmp_path)


def test_a_namespace_brings_the_volumes_that_the_cluster_lacks():
    existing = storage_class("fast", "disks.example.com")
    needed = [claim("db", volumeName="disk", storageClassName="fast"), volume("disk")]
    objects = by_key(*needed, existing, volume("unrelated"))

    assert selection.of_namespace(objects, NAMESPACE, {Key.of(existing)}) == by_key(*needed)
