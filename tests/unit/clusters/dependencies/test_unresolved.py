"""Which addresses are noted because they name no Service, and how certain that is."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.clusters.dependencies.declared import map_of
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.models.routes import unresolved_addresses
from tests.unit.dependency_sample import config_map, deployment, service

SERVICES = [
    service("shop/db", 5432),
    service("shop/data", 80),
    service("data/kafka", 9092),
    service("dev/tools", 80),
]


def noted(*objects):
    return [(entry.host, entry.is_certain) for entry in map_of([*SERVICES, *objects]).unresolved]


@pytest.mark.parametrize(
    ("name", "value", "host", "is_certain"),
    [
        ("SEARCH_URL", "http://index.data.svc:9200", "index.data.svc", True),
        ("SEARCH", "index.gone.svc.cluster.local:9200", "index.gone.svc.cluster.local", True),
        ("SEARCH_HOST", "index.data", "index.data", True),
        ("DATABASE_URL", "postgres://app:hunter2@pg.data/app", "pg.data", True),
        ("SEARCH_HOST", "index.data.svc.east.local", "index.data.svc.east.local", False),
        ("SEARCH_HOST", "index", "index", False),
        ("QUEUE_URL", "amqp://kafka", "kafka", False),
        ("API_URL", "http://example.dev", "example.dev", False),
        ("API_URL", "https://example.shop", "example.shop", False),
    ],
)
def test_an_address_without_a_service_is_noted(name, value, host, is_certain):
    assert noted(deployment("shop/web", {name: value})) == [(host, is_certain)]


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("DB_HOST", "db"),
        ("DB_HOST", "localhost"),
        ("DB_HOST", "127.0.0.1"),
        ("DB_HOST", "db.example.com"),
        ("DB_HOST", "redacted-0123456789abcdef"),
        ("DB_HOST", "$(UNKNOWN).data.svc"),
        ("BROKER", "kafka-0.kafka.data.svc:9092"),
        ("API_URL", "https://$(KUBERNETES_SERVICE_HOST):$(KUBERNETES_SERVICE_PORT)"),
        ("HOSTNAME", "web"),
        ("WEB_SERVER", "gunicorn"),
        ("CACHE_URL", "mem://cache"),
        ("DNS_DOMAIN_HOST", "shop.svc.cluster.local"),
        ("ADVERTISED_HOST", "old.shop.svc"),
        ("DB_PASSWORD", "hunter2.shop.svc:1"),
        ("PROXY_PASS", "hunter2.shop:1"),
        ("DATABASE_URL", "postgres://hunter2.shop:1/x@db/app"),
    ],
)
def test_other_values_and_possible_secrets_are_not_noted(name, value):
    assert noted(deployment("shop/web", {name: value})) == []


def test_the_address_of_a_disabled_feature_is_not_certain():
    variables = {"SEARCH_HOST": "index.data.svc", "SEARCH_ENABLED": "false"}
    assert noted(deployment("shop/web", variables)) == [("index.data.svc", False)]


def test_a_host_alias_resolves_the_name():
    web = deployment("shop/web", {"SEARCH_HOST": "index"})
    web["spec"]["template"]["spec"]["hostAliases"] = [{"ip": "10.0.0.1", "hostnames": ["index"]}]
    assert noted(web) == []


def test_only_a_qualified_name_counts_in_a_file():
    text = "search:\n  host: index.data.svc\nexample:\n  url: http://myhost:80\n"
    objects = deployment("shop/web", mounts="files"), config_map("shop/files", {"a.yaml": text})
    assert noted(*objects) == [("index.data.svc", True)]


WEB = deployment("shop/web", {"SEARCH_HOST": "index", "DB_HOST": "pg.data"})


def test_only_a_certain_address_of_a_running_workload_is_a_problem():
    addresses = map_of([*SERVICES, WEB]).unresolved
    findings = unresolved_addresses.findings(addresses, (), stopped=())
    assert {finding.code: finding.suggestion for finding in findings} == {
        "unresolved-address:DB_HOST": False,
        "unresolved-address:SEARCH_HOST": True,
    }
    assert not list(unresolved_addresses.findings(addresses, (), stopped={"Deployment shop/web"}))


def test_a_stored_map_keeps_the_addresses_and_needs_none():
    dependencies = map_of([*SERVICES, WEB])
    stored = json.loads(json.dumps(dependencies.as_dict()))
    assert DependencyMap.from_dict(stored) == dependencies

    del stored["unresolved"]
    assert DependencyMap.from_dict(stored) == dependencies.with_unresolved(())


@pytest.mark.parametrize(
    "rows",
    [None, 1, [1], [{}], [dict.fromkeys(["caller", "host", "source", "detail", "is_certain"], 1)]],
)
def test_invalid_stored_addresses_are_a_gap(rows):
    stored = DependencyMap().as_dict() | {"unresolved": rows}
    assert DependencyMap.from_dict(stored).gaps
