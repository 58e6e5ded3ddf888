"""The findings of the linter as those of a report."""

from __future__ import annotations

from dataclasses import replace

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.results.problems import classify
from pytest_k8sha.lint.sources.files import Text, Texts

ONE_REPLICA = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: "nginx:1.27"}]
"""


def test_a_check_cannot_accept_its_own_finding():
    result = lint(Texts([Text("web.yaml", ONE_REPLICA)]))
    finding = next(finding for finding in result.findings if finding.code == "single-replica")
    result.findings = [replace(finding, outcome=replace(finding.outcome, accepted="for ever"))]

    classify(result, [])

    assert len(result.findings) == 1
    assert result.accepted == []
