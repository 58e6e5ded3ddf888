"""Query must merge by the label that tells the replicas of Receive and Rule apart."""

from __future__ import annotations

import pytest

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files

WORKLOAD = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  replicas: 3
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec:
      containers:
      - name: thanos
        image: quay.io/thanos/thanos:v0.39.0
        args: ARGUMENTS
        env: [{name: ME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
"""


@pytest.mark.parametrize(
    ("source", "merged_by", "is_reported"),
    [
        ("receive --receive.replication-factor 3", "replica", True),
        ("receive --receive.replication-factor=3", "copy", False),
        ("receive", "replica", False),
        ("receive --receive.replication-factor=3 --receive.hashrings-file=/h", "replica", False),
        ("rule --query=query:9090", "replica", True),
        ('rule --query=query:9090 --label=pod="$(ME)"', "copy", True),
    ],
)
def test_a_label_that_is_not_merged(source, merged_by, is_reported):
    lines = (
        f'{source} --label=copy="$(ME)"',
        f"query --endpoint=a:1 --query.replica-label={merged_by}",
    )
    text = "---".join(
        WORKLOAD.replace("NAME", ln.split()[0]).replace("ARGUMENTS", str(ln.split()))
        for ln in lines
    )
    findings = linter.lint(files.Texts([files.Text("thanos.yaml", text)])).findings
    assert ("replica-label" in [finding.code for finding in findings]) is is_reported
