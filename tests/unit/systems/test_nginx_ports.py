"""A Service must target the port on which the nginx image listens."""

from __future__ import annotations

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files

MANIFESTS = """
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 8080, targetPort: TARGET}]}
---
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec: {volumes: [{name: files, emptyDir: {}}], containers: [{name: web, CONTAINER}]}
"""


@pytest.mark.parametrize(
    ("target", "container", "is_reported"),
    [
        ("8080", "image: nginx, ports: [{containerPort: 8080}]", True),
        ("http", "image: nginx, ports: [{name: http, containerPort: 8080}]", True),
        ("http", "image: nginx, ports: [{name: http, containerPort: 80}]", False),
        ("80", "image: nginx", False),
        ("8080", "image: nginxinc/nginx-unprivileged", False),
        ("8080", "image: nginx, args: [nginx, -c, /other.conf]", False),
        (
            "8080",
            "image: nginx, volumeMounts: [{name: files, mountPath: /etc/nginx/conf.d}]",
            False,
        ),
    ],
)
def test_only_a_port_that_is_certainly_closed_is_reported(
    target: str, container: str, is_reported: bool
) -> None:
    text = MANIFESTS.replace("TARGET", target).replace("CONTAINER", container)
    findings = lint(files.Texts([files.Text("web.yaml", text)])).findings
    assert ("LNT-037" in {finding.rule.id for finding in findings}) is is_reported
