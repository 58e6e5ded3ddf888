"""Calico's selectors, and which ports of the bank the shop reaches under its policies."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.models.network import witness
from pytest_k8sha.systems.calico.selector_language import has, parse
from tests.unit.addon_clusters import (
    CLOSED,
    EVERY_PORT,
    UNKNOWN,
    answer,
    network_policy,
    resource,
    rows,
)

CRD = "crd.projectcalico.org"
SHOP = "namespaceSelector: team == 'shop'"


def policy(*rules: str, path: str = "bank/p", spec: str = "", group: str = CRD) -> Object:
    kind = "NetworkPolicy" if "/" in path else "GlobalNetworkPolicy"
    return resource(
        f"{kind}.{group}", path, f"{{types: [Ingress], ingress: [{', '.join(rules)}], {spec}}}"
    )


@pytest.mark.parametrize(
    ("selector", "matching", "other"),
    [
        ("a == 'b'", {"a": "b"}, {}),
        ('a != "b"', {}, {"a": "b"}),
        ("a in {'b', \"'\",}", {"a": "'"}, {"a": "c"}),
        ("a not in {'b'}", {}, {"a": "b"}),
        ("a notin {'b'}", {"a": "c"}, {"a": "b"}),
        ("!a in {'b'}", {"a": "c"}, {"a": "b"}),
        ("! !!has( a )", {}, {"a": ""}),
        ("a contains 'b'", {"a": "aba"}, {"b": "b"}),
        ("a starts with 'b'", {"a": "ba"}, {"a": "ab"}),
        ("a ends with 'b'", {"a": "ab"}, {"a": "ba"}),
        ("has(a) || has(b) && has(c)", {"a": ""}, {"b": ""}),
        ("(has(a) || has(b)) && has(c)", {"a": "", "c": ""}, {"a": ""}),
        ("all() && in in {'in'} && has == 'x'", {"in": "in", "has": "x"}, {"in": "in"}),
    ],
)
def test_selectors(selector: str, matching: dict[str, str], other: dict[str, str]) -> None:
    for labels, expected in ((matching, True), (other, False)):
        values = {has(key).variable: value for key, value in labels.items()}
        assert witness.substitute(parse(selector), values, others_absent=True) is expected


@pytest.mark.parametrize(
    "text", ["a = 'b'", "a == b", "a", "has(a) &", "(has(a)", "a in 'b'", "a == 'b", "(" * 999]
)
def test_a_syntax_error_is_reported(text: str) -> None:
    with pytest.raises(ValueError, match="the selector"):
        parse(text)


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("", EVERY_PORT),
        ("source: {selector: all()}", CLOSED),
        ("source: {notSelector: has(x)}", CLOSED),
        ("source: {serviceAccounts: {names: [web]}}", CLOSED),
        ("source: {namespaceSelector: all()}", EVERY_PORT),
        ("source: {namespaceSelector: global()}", CLOSED),
        ("source: {namespaceSelector: projectcalico.org/name == 'lab'}", CLOSED),
        (
            f"source: {{{SHOP}, serviceAccounts: {{names: [audit]}}}}",
            "every port with the service account audit",
        ),
        (
            f"source: {{{SHOP}, serviceAccounts: {{selector: role == 'x'}}}}",
            "every port with a service account with the label role=x",
        ),
        (
            f"source: {{{SHOP}, selector: a starts with 'b' && a ends with 'c'}}",
            "every port with the label a=bxc",
        ),
        (f"source: {{{SHOP}, selector: a == 'b' && a != 'b'}}", CLOSED),
        ("source: {nets: [10.0.0.0/8]}", EVERY_PORT),
        ("source: {notNets: [10.0.0.0/8]}", CLOSED),
        ("source: {notNets: ['fd00::/8']}", CLOSED),
        ("source: {notNets: ['fd00::/8', 192.168.0.0/16]}", EVERY_PORT),
        ("source: {services: {name: web}}", UNKNOWN),
        ("source: {nets: [10.2.0.0/16]}", UNKNOWN),
        ("protocol: 6, destination: {ports: [sql, '80:90', 443]}", "TCP 80-90, 443, 5432"),
        ("protocol: UDP, destination: {notPorts: ['2:65535']}", "UDP 1"),
        ("notProtocol: TCP", "UDP; SCTP"),
        ("protocol: ICMP", CLOSED),
        ("ipVersion: 6", CLOSED),
        ("protocol: TCP, source: {ports: [53]}", UNKNOWN),
        ("source: {selector: a = b}", UNKNOWN),
    ],
)
def test_an_allow_rule(rule: str, expected: str) -> None:
    assert answer(policy(f"{{action: Allow, {rule}}}")) == expected


ALLOW, DENY, PASS = (f"{{action: {action}}}" for action in ("Allow", "Deny", "Pass"))
SECURITY = resource(f"Tier.{CRD}", "security", "{order: 100}")
OPEN = network_policy("bank", "{ingress: [{}]}")


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([policy("{action: Log}")], CLOSED),
        ([policy(ALLOW, group="projectcalico.org"), network_policy("bank")], EVERY_PORT),
        ([policy(DENY, spec="order: 999"), OPEN], CLOSED),
        ([policy(DENY, spec="order: 1001"), OPEN], EVERY_PORT),
        ([policy(DENY), OPEN], EVERY_PORT),
        ([policy(DENY, path="bank/a"), policy(ALLOW, path="bank/b")], CLOSED),
        ([policy(DENY, path="bank/z"), policy(ALLOW, path="global")], UNKNOWN),
        ([policy(PASS, spec="order: 1"), network_policy("bank")], EVERY_PORT),
        ([SECURITY, policy(spec="tier: security"), OPEN], CLOSED),
        ([SECURITY, policy(PASS, DENY, spec="tier: security"), OPEN], EVERY_PORT),
        ([SECURITY, policy(PASS, spec="tier: security"), network_policy("bank")], CLOSED),
        (
            [
                resource(f"Tier.{CRD}", "audit", "{order: 1, defaultAction: Pass}"),
                policy(spec="tier: audit"),
            ],
            EVERY_PORT,
        ),
        ([policy(ALLOW, path="bank/knp.default.p"), network_policy("bank")], EVERY_PORT),
        (
            [
                policy(ALLOW, path="bank/knp.default.p", group="projectcalico.org"),
                network_policy("bank"),
            ],
            CLOSED,
        ),
        ([policy(DENY, spec="tier: missing")], UNKNOWN),
        ([policy(DENY, path="g", spec="namespaceSelector: team == 'lab'")], EVERY_PORT),
        ([policy(DENY, path="g", spec="selector: projectcalico.org/namespace == 'bank'")], CLOSED),
        ([policy(DENY, path="g", spec="preDNAT: true")], EVERY_PORT),
        ([policy("{action: Allow, source: {selector: app == 'web'}}", path="g")], EVERY_PORT),
        ([resource(f"NetworkPolicy.{CRD}", "shop/p", "{types: [Egress]}")], CLOSED),
        ([resource(f"NetworkPolicy.{CRD}", "shop/p", "{ingress: [{action: Allow}]}")], UNKNOWN),
    ],
)
def test_tiers_and_order(objects: list[Object], expected: str) -> None:
    assert answer(*objects) == expected


def test_the_order_among_admin_policies_is_not_decided() -> None:
    """Calico sorts its own policies in the tier kube-admin together with the admin policies."""
    rules = "[{action: Deny, from: [{namespaces: {}}]}]"
    spec = f"{{tier: Admin, priority: 10, subject: {{namespaces: {{}}}}, ingress: {rules}}}"
    admin = resource("ClusterNetworkPolicy.policy.networking.k8s.io", "admin", spec)
    tier = resource(f"Tier.{CRD}", "kube-admin", "{order: 1000, defaultAction: Pass}")
    allow = policy(ALLOW, spec="tier: kube-admin, order: 1")
    assert (answer(tier, allow), answer(tier, admin, allow)) == (EVERY_PORT, UNKNOWN)


def test_a_denial_by_label_stops_only_the_running_pod() -> None:
    (row,) = rows(policy(f"{{action: Deny, source: {{{SHOP}, selector: app == 'web'}}}}", ALLOW))
    assert (row["observed"], row["pods"]) == ("open", "any new pod of shop")


@pytest.mark.parametrize(
    ("net", "expected"), [("10.0.0.0/8", EVERY_PORT), ("192.168.0.0/16", CLOSED)]
)
def test_a_network_set_admits_the_pods_at_its_addresses(net: str, expected: str) -> None:
    office = resource(
        f"GlobalNetworkSet.{CRD}", "office", {"nets": [net]}, labels={"zone": "office"}
    )
    rule = "{action: Allow, source: {namespaceSelector: global(), selector: has(zone)}}"
    assert answer(office, policy(rule)) == expected


def test_a_service_stands_for_its_pods_and_target_ports() -> None:
    service = resource(
        "Service", "bank/db", "{selector: {app: ledger}, ports: [{port: 1, targetPort: sql}]}"
    )
    rule = "{action: Allow, destination: {services: {name: db, namespace: bank}}}"
    assert (
        answer(
            service,
            resource(f"NetworkPolicy.{CRD}", "shop/p", f"{{types: [Egress], egress: [{rule}]}}"),
        )
        == "TCP 5432"
    )


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("destination: {ports: [53]}", UNKNOWN),
        ("protocol: ICMP, source: {notPorts: ['1:9']}", UNKNOWN),
        ("destination: {selector: a = b}", UNKNOWN),
        ("protocol: HTTP", UNKNOWN),
        ("protocol: 0", UNKNOWN),
        ("notProtocol: ANY", UNKNOWN),
        ("icmp: {type: 8}", UNKNOWN),
        ("protocol: TCP, destination: {ports: ['0:1024']}", UNKNOWN),
        ("protocol: TCP, destination: {ports: ['80-90']}", UNKNOWN),
        ("destination: {ports: [HTTP]}", UNKNOWN),
        ("protocol: udplite", CLOSED),
        ("destination: {ports: [sql]}", CLOSED),
        ("protocol: 17, destination: {ports: [53]}", CLOSED),
    ],
)
@pytest.mark.parametrize("field", ["ingress", "egress"])
def test_one_invalid_rule_invalidates_the_policy(field: str, rule: str, expected: str) -> None:
    """The CRD accepts these rules. The agent then ignores the whole policy, in both directions."""
    spec = f"{{types: [Ingress, Egress], {field}: [{{action: Log, {rule}}}]}}"
    assert answer(resource(f"NetworkPolicy.{CRD}", "bank/p", spec)) == expected


@pytest.mark.parametrize(
    ("port", "expected"), [(0, CLOSED), ("90:80", UNKNOWN), ("80,443", UNKNOWN), (65536, UNKNOWN)]
)
def test_a_port_that_calico_cannot_decode_puts_the_other_policies_in_doubt(
    port: int | str, expected: str
) -> None:
    broken = policy(
        f"{{action: Allow, protocol: TCP, destination: {{ports: [{port!r}]}}}}", path="lab/broken"
    )
    assert answer(broken, policy(DENY)) == expected


def test_a_negated_selector_only_narrows_a_positive_one() -> None:
    """A network set that matches notSelector excludes the pods at its addresses only if there is no other selector."""
    private = resource(
        f"GlobalNetworkSet.{CRD}", "private", {"nets": ["10.0.0.0/8"]}, labels={"zone": "private"}
    )
    assert (
        answer(private, policy(f"{{action: Allow, source: {{{SHOP}, notSelector: has(zone)}}}}"))
        == EVERY_PORT
    )
    assert (
        answer(private, policy("{action: Allow, source: {notSelector: has(zone)}}", path="g"))
        == CLOSED
    )
