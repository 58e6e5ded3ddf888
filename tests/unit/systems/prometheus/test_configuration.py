"""The rules for prometheus.yml, and for the objects of the Prometheus Operator."""

from __future__ import annotations

from typing import Any

import pytest
import yaml

from pytest_k8sha.systems.prometheus import checks, fields
from tests import third_party
from tests.unit.systems.prometheus.configuration_cases import ACCEPTED, CONFIGURATION, REJECTED
from tests.unit.systems.prometheus.linting import codes, custom, findings


def in_config_map(text: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "a"},
        "data": {"prometheus.yml": text},
    }


def test_a_good_configuration_has_no_finding() -> None:
    assert findings(CONFIGURATION, in_config_map(CONFIGURATION)) == []


@pytest.mark.parametrize(("old", "new", "expected"), [*REJECTED, *ACCEPTED])
def test_a_mistake_is_found_in_a_file_and_in_a_config_map(
    old: str, new: str, expected: str
) -> None:
    text = CONFIGURATION.replace(old, new)
    assert codes(text, in_config_map(text)) == [expected, expected]


@pytest.mark.parametrize("discovery", ["{role: pods}", "{}"])
def test_a_kubernetes_discovery_needs_a_known_role(discovery: str) -> None:
    assert codes(CONFIGURATION.replace("{role: node}", discovery)) == ["error discovery-role"]


def test_kubernetes_discoveries_are_a_list() -> None:
    assert codes(CONFIGURATION.replace("[{role: node}]", "{role: node}")) == ["error wrong-type"]


def test_the_credentials_of_one_cluster_do_not_open_another() -> None:
    token = "/var/run/secrets/kubernetes.io/serviceaccount/token"
    discovery = {"role": "pod", "api_server": "https://east:6443", "bearer_token_file": token}
    text = yaml.safe_dump(
        {"scrape_configs": [{"job_name": "a", "kubernetes_sd_configs": [discovery]}]}
    )
    assert codes(text) == ["warning local-credentials"]
    assert codes(text.replace("east:6443", "kubernetes.default.svc")) == []


def test_an_escaped_dollar_does_not_hide_the_other_mistakes() -> None:
    text = CONFIGURATION.replace("'/n/$1'", r'"/n/\$1"').replace("scheme: https", "scheme: http")
    assert sorted(codes(in_config_map(text))) == ["error http-to-api-server", "error invalid-yaml"]


def test_a_field_of_another_type_is_reported() -> None:
    assert "warning wrong-type" in codes(
        CONFIGURATION.replace("params: {", "params: [{").replace("']}", "']}]")
    )


def test_the_configuration_of_promtail_is_left_alone() -> None:
    assert (
        findings(
            in_config_map("clients: [{url: a}]\nscrape_configs: [{job_name: a, journal: {}}]\n")
        )
        == []
    )


ALERTING = {"alerting": {"alertmanagers": [{"name": "alerts", "port": "web"}]}}
RULES = {"groups": [{"name": "a", "rules": [{"alert": "A", "expr": "a > 0"}]}]}
TEAM = {"matchLabels": {"team": "a"}}


@pytest.mark.parametrize(
    ("spec", "namespace", "reason"),
    [
        ({"ruleSelector": TEAM}, "monitoring", ""),
        ({"ruleSelector": {}, "ruleNamespaceSelector": {}}, "shop", ""),
        ({"ruleSelector": {}, "ruleNamespaceSelector": TEAM}, "not-in-the-files", ""),
        ({}, "monitoring", "has no ruleSelector"),
        ({"ruleSelector": {"matchLabels": {"team": "b"}}}, "monitoring", "needs team=b"),
        ({"ruleSelector": {}}, "shop", "reads only its own namespace"),
        ({"ruleSelector": {}, "ruleNamespaceSelector": TEAM}, "shop", "excludes it"),
    ],
)
def test_a_rule_needs_a_server_that_selects_it(
    spec: dict[str, Any], namespace: str, reason: str
) -> None:
    shop = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
    found = findings(
        custom("Prometheus", spec | ALERTING),
        custom("PrometheusRule", RULES, namespace, team="a"),
        shop,
    )
    assert [reason in finding.message for finding in found] == ([True] if reason else [])


def test_alerts_need_an_alertmanager() -> None:
    for kind in ("Prometheus", "ThanosRuler"):
        assert codes(custom(kind, {"ruleSelector": {}}), custom("PrometheusRule", RULES)) == [
            "warning no-alertmanager"
        ]
    recording = {"groups": [{"name": "a", "rules": [{"record": "a:sum", "expr": "sum(a)"}]}]}
    assert (
        codes(custom("Prometheus", {"ruleSelector": {}}), custom("PrometheusRule", recording)) == []
    )


def test_remote_read_finds_only_what_the_server_wrote() -> None:
    spec = {"remoteRead": [{"url": "http://east:9090/api/v1/read"}]}
    assert codes(custom("Prometheus", spec)) == ["warning remote-read-filter"]
    assert (
        codes(
            custom("Prometheus", spec | {"remoteWrite": [{"url": "http://east:9090/api/v1/write"}]})
        )
        == []
    )


def test_a_rule_without_the_label_of_its_monitor_gets_a_note() -> None:
    monitor = custom("ServiceMonitor", {"selector": {}, "endpoints": []}, release="main")
    assert codes(monitor, custom("PrometheusRule", RULES)) == ["note selector-label-missing"]


@pytest.mark.parametrize(
    ("endpoint", "expected"),
    [
        ({"port": "metrics"}, []),
        ({"port": "http-envoy-prom"}, []),
        ({"port": "web"}, ["warning unknown-port"]),
        ({"port": 9100}, ["error wrong-type"]),
        ({"scrape_timeout": "1s"}, ["error unknown-field"]),
        ({"interval": "5s", "scrapeTimeout": "9s"}, ["error timeout-exceeds-interval"]),
        ({"relabelings": [{"sourceLabels": ["a"]}]}, ["error relabeling"]),
        ({"path": "/federate", "honorLabels": True}, ["error federation-without-match"]),
    ],
)
@pytest.mark.parametrize(
    ("kind", "key"), [("ServiceMonitor", "endpoints"), ("PodMonitor", "podMetricsEndpoints")]
)
def test_the_endpoint_of_a_monitor(
    kind: str, key: str, endpoint: dict[str, Any], expected: list[str]
) -> None:
    common = {
        "apiVersion": "v1",
        "metadata": {"name": "shop", "namespace": "monitoring", "labels": {"team": "a"}},
    }
    service = {**common, "kind": "Service", "spec": {"ports": [{"name": "metrics", "port": 9100}]}}
    container = {
        "name": "shop",
        "image": "shop:1",
        "ports": [{"name": "metrics", "containerPort": 9100}],
    }
    pod = {**common, "kind": "Pod", "spec": {"containers": [container]}}
    assert codes(custom(kind, {"selector": TEAM, key: [endpoint]}), service, pod) == expected


def test_a_monitor_needs_a_label_selector() -> None:
    assert codes(custom("PodMonitor", {"selector": {"app": "shop"}})) == ["error unknown-field"]
    assert codes(custom("PodMonitor", {})) == ["warning missing-field"]


def test_a_missing_or_old_status_is_no_pass() -> None:
    conditions = [
        {"type": name, "status": "True", "observedGeneration": 1}
        for name in ("Available", "Reconciled")
    ]

    def problems(generation: int, status: dict[str, Any]) -> list[str]:
        return [
            p.code
            for p in checks.status_problems(
                {"metadata": {"generation": generation}, "status": status}
            )
        ]

    assert problems(1, {"conditions": conditions}) == []
    assert problems(2, {"conditions": conditions}) == ["not-reconciled"]
    assert problems(1, {}) == ["no-status"]


def test_the_known_fields_are_those_of_the_real_crds() -> None:
    for crd in third_party.documents(third_party.data("crds/prometheus-operator.yaml")):
        spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
        assert (
            fields.shapes()[crd["spec"]["names"]["kind"]].fields.keys() == spec["properties"].keys()
        )
