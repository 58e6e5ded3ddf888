"""An Ingress must have only annotations that ingress-nginx reads."""

from __future__ import annotations

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files

INGRESS = """
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, annotations: {%s: "1"}}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
"""


@pytest.mark.parametrize(
    ("key", "remedy"),
    [
        ("nginx.ingress.kubernetes.io/limit-rps", ""),
        ("nginx.ingress.kubernetes.io/whitelist-source-range", ""),
        ("nginx.org/health-checks", ""),
        ("nginx.ingress.kubernetes.io/proxy-read-timout", "if you meant proxy-read-timeout"),
        ("nginx.ingress.kubernetes.io/health-check-path", "readinessProbe"),
        ("nginx.ingress.kubernetes.io/something-else", "remove it"),
    ],
)
def test_an_annotation_that_is_ignored_is_reported(key: str, remedy: str) -> None:
    findings = lint(files.Texts([files.Text("web.yaml", INGRESS % key)])).findings
    assert [remedy in f.remedy for f in findings if f.rule.id == "LNT-105"] == (
        [True] if remedy else []
    )
