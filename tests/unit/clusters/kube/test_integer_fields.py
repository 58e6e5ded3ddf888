"""A placeholder becomes a number only where Kubernetes takes no string."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.kube import manifests


def spec_of(api_version, spec):
    text = f"{{apiVersion: {api_version}, kind: Thing, metadata: {{name: web}}, spec: {spec}}}"
    (manifest,) = manifests.load_text(text, "web.yaml", {"n": "2", "name": "http"})
    return manifest["spec"]


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ('{replicas: "${n}"}', {"replicas": 2}),
        (
            '{ports: [{port: "${n}", targetPort: "${name}"}]}',
            {"ports": [{"port": 2, "targetPort": "http"}]},
        ),
        ('{env: [{value: "${n}"}]}', {"env": [{"value": "2"}]}),
        ('{selector: {port: "${n}"}}', {"selector": {"port": "2"}}),
        ('{maxSurge: "${n}%"}', {"maxSurge": "2%"}),
        ('{replicas: "2"}', {"replicas": "2"}),
    ],
)
def test_the_field_of_a_built_in_kind_decides_the_type(written, expected):
    assert spec_of("apps/v1", written) == expected


def test_a_custom_resource_keeps_its_strings():
    assert spec_of("example.com/v1", '{port: "${n}"}') == {"port": "2"}
