"""The remedy for an open connection names the rule that admits it, and that rule's mistake, for each policy engine."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.objects import Object
from tests.unit.addon_clusters import connections, network_policy, pod, resource
from tests.unit.models.network.test_meshes import SIDECARS, STRICT, istio
from tests.unit.models.network.test_reachability import judged

OWN = "{from: [{podSelector: {}}]}"
SHOP = "{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}]}"
FROM_BANK = "{from: [{source: {namespaces: [bank]}}]}"
LINKERD = pod("shop/web", "linkerd-proxy"), pod("bank/ledger", "linkerd-proxy")


def plain(*rules: str) -> Object:
    return network_policy("bank", f"{{podSelector: {{}}, ingress: [{', '.join(rules)}]}}")


def cilium(rule: str) -> Object:
    spec = f"{{endpointSelector: {{}}, ingress: [{{fromEndpoints: [{{}}]}}, {rule}]}}"
    return resource("CiliumNetworkPolicy.cilium.io", "bank/p", spec)


def calico(rule: str) -> Object:
    spec = (
        f"{{types: [Ingress], ingress: [{{action: Allow, source: {{selector: all()}}}}, {rule}]}}"
    )
    return resource("NetworkPolicy.crd.projectcalico.org", "bank/p", spec)


def server(access: str) -> Object:
    return resource(
        "Server.policy.linkerd.io",
        "bank/p",
        f"{{podSelector: {{}}, port: 5432, accessPolicy: {access}}}",
    )


def remedy(*objects: Object) -> str:
    findings = judged(connections(*objects)).findings
    (finding,) = (
        f
        for f in findings
        if f.is_failed and f.namespace == "bank" and "not-isolated" not in f.code
    )
    return finding.remedy


@pytest.mark.parametrize("with_addon", [False, True])
@pytest.mark.parametrize(
    ("rule", "field"),
    [
        ("{ports: [{port: 5432}]}", '"from"'),
        (
            "{from: [{namespaceSelector: {}, podSelector: {matchLabels: {role: client}}}]}",
            "namespaceSelector",
        ),
        ("{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}", "ipBlock"),
        (SHOP, "that need the access"),
    ],
)
def test_a_network_policy(rule: str, field: str, with_addon: bool) -> None:
    """A policy of an add-on, here for another namespace, selects the other evaluator."""
    text = remedy(plain(OWN, rule), *([istio(namespace="shop")] if with_addon else []))
    assert "spec.ingress[1] of NetworkPolicy bank/plain" in text
    assert [
        part
        for part in ("[0]", '"from"', "namespaceSelector", "ipBlock", "that need the access")
        if part in text
    ] == [field]


@pytest.mark.parametrize(
    ("objects", "parts"),
    [
        (
            [
                *SIDECARS,
                STRICT,
                istio(f"{{rules: [{FROM_BANK}, {{to: [{{operation: {{methods: [GET]}}}}]}}]}}"),
            ],
            ["spec.rules[1] of AuthorizationPolicy", 'no "from"', '"to" and "from"'],
        ),
        (
            [
                *SIDECARS,
                istio(f"{{rules: [{FROM_BANK}, {{from: [{{source: {{principals: ['*']}}}}]}}]}}"),
            ],
            ["spec.rules[1] of AuthorizationPolicy", "matches clients"],
        ),
        (
            [
                *SIDECARS,
                plain("{}"),
                istio(f"{{rules: [{FROM_BANK}, {FROM_BANK.replace('bank', 'shop')}]}}"),
            ],
            ["spec.rules[1] of AuthorizationPolicy", "that need the access"],
        ),
        (
            [cilium("{toPorts: [{ports: [{port: '5432'}]}]}")],
            ["ingress[1] of Cilium", 'no "fromEndpoints"'],
        ),
        ([cilium("{fromEntities: [cluster]}")], ["ingress[1] of Cilium", "entity cluster"]),
        ([calico("{action: Allow}")], ["spec.ingress[1] of NetworkPolicy.crd", 'no "source"']),
        (
            [*LINKERD, server("all-unauthenticated")],
            ["spec.accessPolicy of Server", "all-unauthenticated"],
        ),
        (
            [
                *LINKERD,
                server("deny"),
                resource(
                    "AuthorizationPolicy.policy.linkerd.io",
                    "bank/p",
                    "{targetRef: {kind: Server, name: p}}",
                ),
            ],
            ["AuthorizationPolicy.policy.linkerd.io", "identity"],
        ),
    ],
)
def test_a_policy_of_an_addon(objects: list[Object], parts: list[str]) -> None:
    """The rules that do not cause the access are not named."""
    text = remedy(*objects)
    assert [part for part in (*parts, "bank/p") if part not in text] == []
    assert [part for part in ("[0]", "label") if part in text] == []
