"""Remedies of the linter that need several steps, or that must not ask for a change which an operator refuses."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files


def remedies(rule, api_version, kind, **spec):
    metadata = {"name": "a", "namespace": "shop", "labels": {"strimzi.io/cluster": "a"}}
    obj = {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}
    result = lint(files.Texts([files.Text("a.yaml", json.dumps(obj))]))
    return [finding.remedy for finding in result.findings if finding.rule.id == rule]


def hook_remedies(script):
    hooks = {"resources": [{"name": "a", "pre": [{"exec": {"command": ["sh", "-c", script]}}]}]}
    return remedies(
        "LNT-005", "velero.io/v1", "Schedule", schedule="@daily", template={"hooks": hooks}
    )


@pytest.mark.parametrize("start", ["", "set -e\n"])
@pytest.mark.parametrize("separator", ["\n", " && "])
def test_one_remedy_makes_a_hook_fail_with_its_dump(start, separator):
    script = f"{start}pg_dump -f /data/shop.sql shop{separator}echo dumped\necho done"

    for remedy in hook_remedies(script):
        if "set -e" in remedy:
            script = f"set -e\n{script}"
        if "without &&" in remedy:
            script = script.replace(" && ", "\n")

    assert hook_remedies(script) == []


def test_rabbitmq_is_not_scaled_down():
    (remedy,) = remedies("LNT-118", "rabbitmq.com/v1beta1", "RabbitmqCluster", replicas=6)

    assert remedy.startswith("add one replica")


def test_a_running_kafka_keeps_its_controllers():
    (remedy,) = remedies(
        "LNT-118", "kafka.strimzi.io/v1beta2", "KafkaNodePool", replicas=2, roles=["controller"]
    )

    assert "keep its number" in remedy


@pytest.mark.parametrize(
    ("rule", "image", "last_step"),
    [
        ("LNT-015", "postgres:17", "restore the dump"),
        ("LNT-106", "minio/mc:1", "set the image to that copy"),
    ],
)
def test_a_copy_is_put_to_use(rule, image, last_step):
    mount = {"name": "data", "mountPath": "/var/lib/postgresql"}
    container = {"name": "a", "image": image, "volumeMounts": [mount]}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}

    (remedy,) = remedies(rule, "v1", "Pod", containers=[container], volumes=[volume])

    assert remedy.endswith(last_step)
