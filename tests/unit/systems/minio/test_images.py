"""The linter warns about the images that MinIO removed from Docker Hub, and about no other."""

import json

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files

IMAGES = {
    "minio/minio:RELEASE.2025-01-20T14-49-07Z": True,
    "docker.io/minio/minio": True,
    "minio/mc@sha256:" + "0" * 64: True,
    "quay.io/minio/minio:RELEASE.2025-01-20T14-49-07Z": False,
    "quay.io/minio/mc": False,
    "registry.example.com/minio/minio": False,
}


@pytest.mark.parametrize(("image", "removed"), IMAGES.items())
@pytest.mark.parametrize("holder", ["containers", "initContainers", "Tenant"])
def test_an_image_from_docker_hub_is_reported(image, removed, holder):
    spec = {
        "containers": [{"name": "other", "image": "pause:3"}],
        holder: [{"name": "objects", "image": image}],
    }
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "objects"}, "spec": spec}
    if holder == "Tenant":
        manifest |= {"apiVersion": "minio.min.io/v2", "kind": "Tenant", "spec": {"image": image}}
    findings = lint(files.Texts([files.Text("objects.json", json.dumps(manifest))])).findings
    assert [(f.code, f.severity) for f in findings if f.rule.id == "LNT-106"] == [
        ("image-removed", "warning")
    ] * removed
