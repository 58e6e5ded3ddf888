"""A message shows only the parts of free text that are known to be harmless."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.checks.availability.broken_workloads import failure_of
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.core.safety.secret_masks import Masks
from pytest_k8sha.lint import linter, output
from pytest_k8sha.lint.sources.files import Text, Texts
from pytest_k8sha.models.workloads.model import Inventory
from tests.unit.workload_sample import pods, workload

SECRET = "walrus"
"""No pattern can tell it from a word."""


@pytest.mark.parametrize(
    ("form", "text", "expected"),
    [
        ("command", ["valkey-cli", "-a", SECRET, "ping"], "valkey-cli [redacted]"),
        ("command", ["/bin/check"], "/bin/check"),
        ("command", [f"PGPASSWORD={SECRET} psql"], "[redacted]"),
        ("path", "/healthz", "/healthz"),
        ("path", f"/healthz?key={SECRET}", "/healthz?[redacted]"),
        ("path", f"/healthz;session={SECRET}", "/healthz;[redacted]"),
        ("path", f"https://app:{SECRET}@db:8443/a?b={SECRET}", "https://db:8443/[redacted]"),
        ("path", f"https://app:{SECRET}/x@db", "[redacted]"),
        ("value", "512MB", "512MB"),
        ("value", SECRET, "[redacted]"),
        ("value", "12345678", "[redacted]"),
        (
            "message",
            f"login failed with {SECRET} (status 401)",
            "login failed with [redacted] (status 401)",
        ),
        ("message", "check --password monitor failed", "check [redacted] failed"),
        ("message", "invalid token: monitor", "invalid token: [redacted]"),
        ("message", 'exec: "check the monitor": not found', "exec: [redacted]: not found"),
        (
            "message",
            f'Get "http://10.0.0.1:80/h?k={SECRET}": EOF',
            "Get http://10.0.0.1:80/[redacted]: EOF",
        ),
        ("message", 'secret "orders-db" not found', 'secret "orders-db" not found'),
        (
            "message",
            "exceeded quota: team-a, requested: pods=1",
            "exceeded quota: team-a, requested: pods=1",
        ),
        ("message", "the password is 97531, status 401", "the password is [redacted], status 401"),
        ("message", "password 97531 failed", "password [redacted] failed"),
        ("message", None, ""),
    ],
)
def test_only_harmless_parts_are_kept(form, text, expected):
    assert redact_text(text, form) == expected


def probes(handler):
    return f"readinessProbe: {handler}, livenessProbe: {handler}, ports: [{{containerPort: 80}}]"


@pytest.mark.parametrize(
    ("fields", "rule"),
    [
        (probes(f"{{exec: {{command: [mariadb-admin, -p{SECRET}, ping]}}}}"), "AVL-PRB-002"),
        (
            probes(f"{{exec: {{command: [sh, -c, 'curl -u app:{SECRET} localhost']}}}}"),
            "AVL-PRB-002",
        ),
        (probes(f"{{httpGet: {{port: 80, path: '/up?code={SECRET}'}}}}"), "AVL-PRB-002"),
        (f"args: --login {SECRET}", "LNT-002"),
        (f"env: [PASS={SECRET}]", "LNT-002"),
        ("env: [{name: PIN, value: 97531}]", "LNT-002"),
        (f"env: [{{name: PASS, value:{SECRET}}}]", "LNT-003"),
        (f"args: 'run ${{MODE}} {SECRET}'", "LNT-001"),
        (f"args: '${{PASS:={SECRET}}}'", "LNT-002"),
    ],
)
def test_the_linter_reports_a_container_without_its_password(fields, rule):
    text = (
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}}, "
        f"template: {{metadata: {{labels: {{app: db}}}}, "
        f"spec: {{containers: [{{name: db, image: 'db:1', {fields}}}]}}}}}}}}"
    )
    result = linter.lint(Texts([Text("db.yaml", text)]))
    assert rule in {finding.rule.id for finding in result.findings}
    printed = json.dumps(output.as_dict(result))
    assert SECRET not in printed
    assert "97531" not in printed


def test_the_failure_of_a_pod_does_not_repeat_its_command():
    web = workload(replicas=1)
    (pod,) = pods(web, "node-0", ready=False)
    pod["spec"]["containers"] = web.containers
    waiting = {
        "reason": "CreateContainerError",
        "message": f'exec: "server --login {SECRET}": file not found',
    }
    pod["status"]["containerStatuses"] = [{"name": "web", "state": {"waiting": waiting}}]
    failure = failure_of(Inventory(workloads=[web], pods=[pod]), web)
    assert (failure.reason, SECRET in str(failure)) == ("CreateContainerError", False)


def test_diagnostics_mask_the_arguments_that_events_and_logs_repeat():
    probe = {
        "httpGet": {
            "path": "/up?code=Query123",
            "httpHeaders": [{"name": "X-Id", "value": "Header123"}],
        }
    }
    hook = {"preStop": {"exec": {"command": ["sh", "-c", "drain -pHook12345"]}}}
    container = {"args": ["--login=Args12345"], "livenessProbe": probe, "lifecycle": hook}
    masks = Masks()
    masks.learn([], [], [{"metadata": {}, "spec": {"containers": [container]}}])
    assert "123" not in masks.text("Query123 Header123 Hook12345 Args12345")
