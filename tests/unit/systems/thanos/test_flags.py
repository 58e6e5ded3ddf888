"""The rules for the flags of Thanos, on manifests and on a cluster's workloads."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.lint.containers.cluster_check import templates
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.resource_checks import resource_rule_of
from pytest_k8sha.systems.thanos import checks
from tests.unit.systems.prometheus.linting import codes, custom
from tests.unit.systems.thanos.flag_cases import BUCKET, DOES_NOT_START


def workload(
    line: str, tag: str = "v0.41.0", replicas: int = 1, name: str = "thanos"
) -> dict[str, Any]:
    container = {"name": "thanos", "image": f"quay.io/thanos/thanos:{tag}", "args": line.split()}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    metadata = {"name": name, "namespace": "monitoring"}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}


@pytest.mark.parametrize(
    "line",
    [
        "query --endpoint dnssrv+_grpc._tcp.sidecars",
        "query --endpoint-strict=a:1 --endpoint-strict=b:1 --no-query.partial-response",
        "query --endpoint.sd-config-file=endpoints.yml",
        "store @flags.txt",
        'receive --label=replica="$(NAME)"',
        "receive --label=$LABEL",
        "rule --query=a:1 --alertmanagers.config-file=a.yml",
        f"compact -w {BUCKET} --retention.resolution-raw=0d --retention.resolution-5m=30d",
        f"compact -w {BUCKET} --retention.resolution-raw=1d --downsampling.disable",
    ],
)
def test_good_flags_have_no_finding(line: str) -> None:
    assert codes(workload(line)) == []


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        *DOES_NOT_START,
        ("query --endpoint=http://a:1", "error endpoint-is-url"),
        ("query", "warning no-endpoints"),
        ("query --endpoint=a:1 --endpoint=b:1", "note partial-response"),
        ("rule --query=a:1", "note no-alertmanager"),
        (f"compact {BUCKET}", "warning compactor-exits"),
    ],
)
def test_the_mistake_of_a_command_line_is_named(line: str, expected: str) -> None:
    assert codes(workload(line)) == [expected]


def test_a_removed_flag_depends_on_the_version() -> None:
    found = {
        tag: codes(workload("query --store=a:1", tag)) for tag in ("v0.20.0", "v0.37.2", "v0.38.0")
    }
    assert found == {
        "v0.20.0": [],
        "v0.37.2": ["warning removed-flag"],
        "v0.38.0": ["error removed-flag"],
    }


def test_only_one_compactor_may_run() -> None:
    assert codes(workload(f"compact --wait {BUCKET}", replicas=2)) == ["error several-compactors"]


def test_a_static_endpoint_reaches_one_pod_of_a_service() -> None:
    metadata = {"name": "stores", "namespace": "monitoring"}
    spec = {"selector": {"app": "store"}, "ports": [{"port": 10901}]}
    others = (
        workload(f"store {BUCKET}", replicas=2, name="store"),
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec},
    )
    assert codes(workload("query --endpoint=stores.monitoring.svc:10901"), *others) == [
        "warning one-pod-of-service"
    ]
    assert codes(workload("query --endpoint=dns+stores.monitoring.svc:10901"), *others) == []


def test_the_replica_label_is_that_of_prometheus() -> None:
    prometheus, line = (
        custom("Prometheus", {"replicas": 2, "thanos": {}}),
        "query --endpoint=a:1 --query.replica-label=",
    )
    assert codes(workload(f"{line}replica"), prometheus) == ["warning replica-label"]
    assert codes(workload(f"{line}prometheus_replica"), prometheus) == []


def test_the_errors_are_found_on_a_cluster_too() -> None:
    inventory = Inventory(workloads=[Workload(workload("query --store=a:1"))])
    inventory.objects = lambda *_: []
    assert [(result.verdict, result.code) for result in templates(inventory, [])] == [
        (Verdict.FAILED, "removed-flag")
    ]


@pytest.mark.parametrize(
    ("check", "spec", "code"),
    [
        (checks.check_ruler, {"queryEndpoints": ["a:1"]}, "no-rules"),
        (
            checks.check_external_labels,
            {
                "thanos": {},
                "externalLabels": {"cluster": "a"},
                "replicas": 2,
                "replicaExternalLabelName": "",
            },
            "no-replica-label",
        ),
    ],
)
def test_the_causes_that_no_mutant_has(check: Any, spec: dict[str, Any], code: str) -> None:
    rule = resource_rule_of(check)
    assert rule
    assert [result.code for result in rule.evaluate(custom(rule.kind, spec))] == [code]
