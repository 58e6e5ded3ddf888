"""Which ports of the bank the shop reaches under the policies of Cilium."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.objects import Object
from tests.unit.addon_clusters import (
    CLOSED,
    EVERY_PORT,
    UNKNOWN,
    answer,
    config_map,
    connections,
    network_policy,
    resource,
    rows,
)

FROM_SHOP = "{fromEndpoints: [{matchLabels: {k8s:io.kubernetes.pod.namespace: shop}}]}"


def policy(rules: str, namespace: str = "bank", selector: str = "{}") -> Object:
    kind = "CiliumNetworkPolicy" if namespace else "CiliumClusterwideNetworkPolicy"
    return resource(
        f"{kind}.cilium.io", f"{namespace}/p", f"{{endpointSelector: {selector}, {rules}}}"
    )


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("{}", CLOSED),
        ("{fromEndpoints: [{}]}", CLOSED),
        ("{fromEndpoints: [{matchLabels: {app: web}}]}", CLOSED),
        (FROM_SHOP, EVERY_PORT),
        (
            "{fromEndpoints: [{matchLabels: {io.cilium.k8s.namespace.labels.team: shop}}]}",
            EVERY_PORT,
        ),
        ("{fromEndpoints: [{matchLabels: {io.cilium.k8s.namespace.labels.team: lab}}]}", CLOSED),
        (
            "{fromEndpoints: [{matchLabels: {any:io.kubernetes.pod.namespace: shop, k8s:role: admin}}]}",
            "every port with the label role=admin",
        ),
        (
            (
                "{fromEndpoints: [{matchLabels: {io.cilium.k8s.policy.serviceaccount: audit},"
                " matchExpressions: [{key: io.kubernetes.pod.namespace, operator: Exists}]}]}"
            ),
            "every port with the service account audit",
        ),
        ("{fromEndpoints: [{matchLabels: {'reserved:host': ''}}]}", CLOSED),
        ("{fromEntities: [cluster]}", EVERY_PORT),
        ("{fromEntities: [world, host, remote-node]}", CLOSED),
        ("{fromCIDR: [10.0.0.0/8]}", CLOSED),
        ("{toPorts: [{ports: [{port: '53'}]}]}", "TCP 53; UDP 53; SCTP 53"),
        ("{toPorts: [{ports: [{port: sql, protocol: TCP}]}]}", "TCP 5432"),
        ("{toPorts: [{ports: [{port: '80', endPort: 90, protocol: TCP}]}]}", "TCP 80-90"),
        ("{toPorts: [{ports: [{port: '0', protocol: UDP}]}]}", "UDP"),
        (
            "{toPorts: [{ports: [{port: '80', protocol: TCP}], rules: {http: [{method: GET}]}}]}",
            "TCP 80",
        ),
        ("{fromEntities: [all], icmps: [{fields: [{type: 8}]}]}", CLOSED),
        ("{fromEntities: [all], authentication: {mode: required}}", UNKNOWN),
        ("{fromEntities: [host], authentication: {mode: required}}", CLOSED),
        ("{fromEndpoints: [], toPorts: [{ports: [{port: '80'}]}]}", UNKNOWN),
        ("{fromEndpoints: [{}], fromEntities: [host]}", UNKNOWN),
        ("{fromTheFuture: [x]}", UNKNOWN),
    ],
)
def test_an_ingress_rule(rule: str, expected: str) -> None:
    assert answer(policy(f"ingress: [{rule}]")) == expected


@pytest.mark.parametrize(
    ("is_external", "ready", "expected"),
    [("true", 2, CLOSED), ("true", 1, UNKNOWN), ("false", 2, UNKNOWN)],
)
def test_http_rules_close_a_pod_only_with_a_ready_envoy(is_external, ready, expected):
    ports = "[{ports: [{port: '80', protocol: TCP}], rules: {http: [{method: GET}]}}]"
    own_namespace = policy(f"ingress: [{{fromEndpoints: [{{}}], toPorts: {ports}}}]")
    settings = config_map("kube-system/cilium-config", {"external-envoy-proxy": is_external})
    envoy = resource("DaemonSet.apps", "kube-system/cilium-envoy")
    envoy["status"] = {"desiredNumberScheduled": 2, "numberReady": ready}

    assert answer(own_namespace, settings, envoy) == expected


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([policy("ingress: [{fromEndpoints: [{}]}]", ""), network_policy("bank")], EVERY_PORT),
        (
            [policy(f"ingressDeny: [{FROM_SHOP}]", ""), network_policy("bank", "{ingress: [{}]}")],
            CLOSED,
        ),
        ([policy("ingressDeny: [{fromEntities: [world]}]")], CLOSED),
        (
            [policy("ingressDeny: [{fromEntities: [world]}], enableDefaultDeny: {ingress: false}")],
            EVERY_PORT,
        ),
        (
            [policy("ingress: [{}], enableDefaultDeny: {ingress: false}"), network_policy("bank")],
            CLOSED,
        ),
        ([policy("egress: [{}], enableDefaultDeny: {ingress: true}")], EVERY_PORT),
        ([policy("ingress: []")], EVERY_PORT),
        ([policy("egress: [{toFQDNs: [{matchPattern: '*'}]}]", "shop")], CLOSED),
        ([policy("egress: [{}]", "shop", "{matchLabels: {app: web}}")], EVERY_PORT),
        ([policy("ingress: [{}]", selector="{matchLabels: {app: other}}")], EVERY_PORT),
        (
            [
                policy(
                    "ingress: [{}]",
                    selector="{matchLabels: {k8s:io.kubernetes.pod.namespace: shop}}",
                )
            ],
            CLOSED,
        ),
        (
            [
                policy(
                    f"ingress: [{FROM_SHOP}], ingressDeny: [{{toPorts: [{{ports: [{{port: '1', endPort: 65534}}]}}]}}]"
                )
            ],
            "TCP 65535; UDP 65535; SCTP 65535",
        ),
    ],
)
def test_policies_combine(objects: list[Object], expected: str) -> None:
    assert answer(*objects) == expected


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"enable-policy": "default"}, CLOSED),
        ({"enable-policy": "never"}, EVERY_PORT),
        ({"policy-audit-mode": "true"}, EVERY_PORT),
        ({"labels": "k8s:!app"}, EVERY_PORT),
        ({"labels": "team"}, EVERY_PORT),
        ({"labels": "app"}, CLOSED),
        ({"label-prefix-file": "/labels.json"}, UNKNOWN),
    ],
)
def test_the_settings_of_the_agent_decide_whether_a_policy_isolates(
    settings: Object, expected: str
) -> None:
    isolating = policy("ingress: [{}]", selector="{matchLabels: {app: ledger}}")
    assert answer(isolating, config_map("kube-system/cilium-config", settings)) == expected


def test_the_mode_always_isolates_unless_a_tenant_wrote_the_config_map() -> None:
    elsewhere, always = policy("ingress: [{}]", "lab"), {"enable-policy": "always"}
    assert answer(elsewhere, config_map("kube-system/cilium-config", always)) == CLOSED
    assert answer(elsewhere, config_map("shop/cilium-config", always)) == EVERY_PORT


def test_an_invalid_policy_proves_no_isolation() -> None:
    status = {"conditions": [{"type": "Valid", "status": "False", "message": "too many ports"}]}
    (row,) = rows({**policy("ingress: [{}]"), "status": status})
    assert row["observed"] == UNKNOWN
    assert "CiliumNetworkPolicy.cilium.io bank/p, which is not valid (too many ports)" in row["why"]


def test_unreadable_settings_prove_no_isolation() -> None:
    found = connections(policy("ingress: [{}]"), forbidden="ConfigMap")
    assert [row["observed"] for row in found.table("shop", "bank")] == [UNKNOWN]
    assert "k8sha rbac" in found.not_evaluated()["the policies of cilium.io"]


@pytest.mark.parametrize(("enabled", "expected"), [("true", CLOSED), ("false", UNKNOWN)])
def test_layer_7_rules_need_the_proxy(enabled: str, expected: str) -> None:
    """Without the proxy, the agent rejects the whole policy."""
    dns = "{toPorts: [{ports: [{port: '53'}], rules: {dns: [{matchPattern: '*'}]}}]}"
    settings = config_map("kube-system/cilium-config", {"enable-l7-proxy": enabled})
    assert answer(policy(f"ingress: [{{}}], egress: [{dns}]"), settings) == expected


@pytest.mark.parametrize(("cluster_id", "is_named"), [("0", False), ("2", True)])
def test_the_result_names_the_clients_in_other_clusters_as_left_out(
    cluster_id: str, is_named: bool
) -> None:
    result = connections(
        policy("ingress: [{}]"), config_map("kube-system/cilium-config", {"cluster-id": cluster_id})
    )
    assert ("the settings of Cilium" in result.not_evaluated()) is is_named
