"""The real CRDs of the Prometheus Operator accept the fixtures of Prometheus and Thanos, and reject what the linter
says that they reject."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.systems import prometheus, thanos
from tests.unit.systems.prometheus.linting import codes, custom, rule_object

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.registry import System
    from tests.integration.setups.helpers.lab import Lab

PLURALS = {
    "Prometheus": "prometheuses",
    "PrometheusRule": "prometheusrules",
    "ServiceMonitor": "servicemonitors",
}
"""The kinds whose real CRDs the test data has."""


@pytest.fixture(scope="module")
def operator_cluster(lab: Lab) -> Cluster:
    lab.install_crds("prometheus-operator")
    return lab.cluster


def dry_run(cluster: Cluster, obj: dict[str, Any]) -> None:
    path = f"/apis/monitoring.coreos.com/v1/namespaces/default/{PLURALS[obj['kind']]}"
    body = {**obj, "metadata": {**obj["metadata"], "namespace": "default"}}
    cluster.client.request(
        "POST", path, body=body, query={"dryRun": "All", "fieldValidation": "Strict"}
    )


@pytest.mark.parametrize(
    "system", [prometheus.SYSTEM, thanos.SYSTEM], ids=lambda system: system.name
)
def test_the_fixtures_are_accepted(operator_cluster: Cluster, system: System) -> None:
    good = manifests.load([system.fixtures / "good.yaml"])
    changed = [
        m.changed(good) for m in mutants.load([system.fixtures / "mutants" / "monitoring"]).values()
    ]
    objects = [obj for objects in (good, *changed) for obj in objects if obj["kind"] in PLURALS]
    assert objects
    for obj in objects:
        dry_run(operator_cluster, dict(obj))


@pytest.mark.parametrize(
    ("obj", "code"),
    [
        (rule_object({"alert": "A", "expr": "a > 0", "for": "5min"}), "wrong-type"),
        (rule_object({"alert": "A", "expr": "a > 0", "labels": {"page": True}}), "wrong-type"),
        (rule_object({"alert": "A", "expr": "a > 0", "severity": "page"}), "unknown-field"),
        (custom("Prometheus", {"external_labels": {"cluster": "east"}}), "unknown-field"),
        (custom("ServiceMonitor", {"selector": {}, "endpoints": [{"port": 9100}]}), "wrong-type"),
        (custom("ServiceMonitor", {"endpoints": []}), "missing-field"),
    ],
)
def test_the_linter_names_what_the_server_rejects(
    operator_cluster: Cluster, obj: dict[str, Any], code: str
) -> None:
    with pytest.raises(ApiError, match=r"400|422"):
        dry_run(operator_cluster, obj)
    assert [finding.split()[1] for finding in codes(obj)] == [code]
