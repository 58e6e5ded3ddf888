"""Which clients a default-deny patch keeps admitting."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.fixes import known_calls
from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.models.network.rules import Rules
from tests.unit.dependency_sample import deployment, ingress, manifest, service

CALL = Edge("Deployment shop/web", "Service pay/api", 80, "environment", "API_URL")


def cluster_of(*objects: dict[str, Any]) -> Any:
    def current(_version: str, kind: str, namespace: str = "") -> list[dict[str, Any]]:
        return [
            obj
            for obj in objects
            if obj["kind"] == kind and namespace in {"", obj["metadata"]["namespace"]}
        ]

    def derived(key: object, compute: Any, **_: object) -> Any:
        return Rules([]) if key == "network policies of other kinds" else compute()

    def namespace(name: str) -> dict[str, Any]:
        return {"metadata": {"name": name}}

    return SimpleNamespace(
        snapshot=SimpleNamespace(
            current=current, list=current, derived=derived, namespace=namespace
        )
    )


def ports(*objects: dict[str, Any], edge: Edge = CALL) -> list[Any]:
    rules = known_calls.allow_rules(cluster_of(deployment("shop/web"), *objects), edge)
    return [port.get("port") for _, rule in rules for port in rule["ports"]]


def test_the_rule_has_the_target_port_of_the_call_or_else_all_of_the_service() -> None:
    api = deployment("pay/api"), service("pay/api", 80, 90)
    unknown = Edge(CALL.caller, CALL.target, 0, "environment")
    assert (ports(*api), ports(*api, edge=unknown)) == ([10080], [10080, 10090])
    assert ports(api[0], service("pay/api", clusterIP="None")) == [80]


def test_there_is_no_rule_for_an_unknown_port_or_an_unknown_caller() -> None:
    cluster = cluster_of(
        deployment("shop/web"), deployment("pay/api"), service("pay/api", clusterIP="None")
    )
    assert (
        known_calls.allow_rules(cluster, Edge(CALL.caller, CALL.target, 0, "environment")) is None
    )
    assert (
        known_calls.allow_rules(cluster, Edge("Rollout shop/cart", CALL.target, 80, "environment"))
        is None
    )


def test_a_named_target_port_keeps_its_name() -> None:
    api, front = deployment("pay/api"), service("pay/api", 80)
    api["spec"]["template"]["spec"]["containers"][0]["ports"] = [
        {"name": "http", "containerPort": 8080}
    ]
    front["spec"]["ports"][0]["targetPort"] = "http"
    assert ports(api, front) == ["http"]


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ([], []),
        ([{"ports": [{"port": 1}]}], []),
        ([{}], [10080]),
        ([{}, {"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}], [10080]),
        ([{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}], []),
    ],
)
def test_a_call_that_is_blocked_today_is_not_opened(rules: list[Any], expected: list[int]) -> None:
    policy = manifest(
        "networking.k8s.io/v1",
        "NetworkPolicy",
        "pay/own",
        spec={"podSelector": {}, "ingress": rules},
    )
    assert ports(deployment("pay/api"), service("pay/api", 80), policy) == expected


@pytest.mark.parametrize(
    ("address", "host_network", "excluded", "expected"),
    [
        ("192.0.2.1", False, [], True),
        ("192.0.2.2", False, [], False),
        ("192.0.2.1", True, [], False),
        ("192.0.2.1", False, ["edge"], False),
    ],
)
def test_an_ingress_is_safe_only_behind_pods_that_the_policy_admits(
    address: str, host_network: bool, excluded: list[str], expected: bool
) -> None:
    """A cloud's load balancer, a controller on the host network and one of another tenant would be cut off."""
    proxy, entry = deployment("edge/proxy"), service("edge/proxy", 80, type="LoadBalancer")
    proxy["spec"]["template"]["spec"]["hostNetwork"] = host_network
    entry["status"] = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
    route = ingress("shop/web", "shop.example.com", "web") | {
        "status": {"loadBalancer": {"ingress": [{"ip": address}]}}
    }
    assert known_calls.is_served_by_pods(cluster_of(proxy, entry), route, excluded) is expected
