"""Which workloads of other tenants a tenant can reach, computed from policies and running pods."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from itertools import product
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.tenancy.network_isolation.written_connections import judge_connections
from pytest_k8sha.clusters.expectations import Visitor
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network import admin, tenant_connections, witness
from pytest_k8sha.models.network.addon_policies import AddonPolicies
from pytest_k8sha.models.network.endpoints import SCTP, TCP, UDP, NamedPort, Namespace, Pod
from pytest_k8sha.models.network.evaluate import evaluate
from pytest_k8sha.models.network.kubernetes_steps import KubernetesPolicies
from pytest_k8sha.models.network.openings import TenantPods, Workload
from pytest_k8sha.models.network.policy import Policy, of
from pytest_k8sha.models.network.port_ranges import LAST, PortRange, in_words, ranges
from pytest_k8sha.models.network.reachability import Reachability
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.network.tenant_connections import TenantConnections
from pytest_k8sha.models.network.unevaluated import Unevaluated
from tests import detection
from tests.thorough import examples
from tests.unit.models.network.test_bruteforce import WIRE, labels, places, policies
from tests.unit.network_worlds import policy, written

ISOLATED = {"podSelector": {}, "policyTypes": ["Ingress"]}


def namespace(name: str, **labels: str) -> Namespace:
    return Namespace(name, {"kubernetes.io/metadata.name": name, **labels})


def running(name: str, pod: Pod) -> Workload:
    status = {"podIP": pod.ip, "podIPs": [{"ip": ip} for ip in pod.ips]}
    return Workload(name, pod, obj={"status": status})


def reachability_of(rules: Rules, tenants: Iterable[TenantPods]) -> Reachability:
    """Returns the evaluation for a cluster without add-ons."""
    pods = [workload.obj for each in tenants for workload in each.workloads]
    addons = AddonPolicies(SimpleNamespace(pods=pods), "10.99.0.1", rules.cilium)
    return Reachability(addons, KubernetesPolicies(rules.evaluator().policies_of, rules.admin))


def tenant(name: str, *apps: str, **expected: Any) -> TenantPods:
    """A tenant with a workload for each app, in a namespace of its own name."""
    own_namespace = namespace(name, team=name)
    pods = [
        Pod(
            f"{app}-0",
            own_namespace,
            f"10.{len(name)}.0.{number}",
            {"app": app},
            ports=(NamedPort("sql", 5432),),
        )
        for number, app in enumerate(apps, 1)
    ]
    return TenantPods(
        name, (own_namespace,), tuple(running(pod.labels["app"], pod) for pod in pods), **expected
    )


SHOP = tenant("shop", "web", "worker")
BANK = tenant("bank", "ledger")
LAB = tenant("lab", "notebook")
FROM_LAB = [{"namespaceSelector": {"matchLabels": {"team": "lab"}}}]


def connections(
    *policies: Policy, tenants: tuple[TenantPods, ...] = (SHOP, BANK), **more: Any
) -> TenantConnections:
    admin_policies = more.pop("admin", [])
    settings = {key: more.pop(key) for key in ("unevaluated", "cilium") if key in more}
    rules = Rules([*policies], admin_policies, **settings)
    return TenantConnections(tenants, rules, reachability_of(rules, tenants), **more)


def judged(network: TenantConnections) -> Judge:
    judge = Judge()
    judge_connections(judge, network)
    return judge


def failures(network: TenantConnections) -> dict[str, str]:
    return {
        f.subject: f"{f.seen}; {f.remedy}"
        for f in judged(network).findings
        if f.verdict is Verdict.FAILED
    }


def open_connections(network: TenantConnections) -> set[tuple[str, str, str]]:
    return {
        (row["source"], row["target"], row["port"])
        for row in network.table()
        if row["observed"] == "open"
    }


def default_deny(name):
    return policy(name, "deny", **ISOLATED)


def failed_findings(network):
    return [finding for finding in judged(network).findings if finding.is_failed]


@pytest.fixture
def misspelt_selector():
    selector = {"matchLabels": {"app": "leger"}}
    misspelt = policy("bank", "only-bank", podSelector=selector, ingress=[])
    return connections(misspelt, default_deny("shop"))


def test_a_policy_that_selects_no_pod_leaves_the_database_open(misspelt_selector):
    assert open_connections(misspelt_selector) == {("shop", "bank/ledger", "every port")}
    assert detection.failures(judged(misspelt_selector)) == [
        ("other tenants → tenant bank", "ingress-not-isolated:every port")
    ]


def test_a_finding_names_the_workloads_and_ports(misspelt_selector):
    [text] = failures(misspelt_selector).values()

    assert "shop/web, shop/worker → bank/ledger, every port" in text


def test_a_finding_names_the_unmatched_selector_and_the_actual_labels(misspelt_selector):
    [text] = failures(misspelt_selector).values()

    assert "podSelector" in text
    assert "bank/only-bank" in text
    assert "app=leger" in text
    assert "app=ledger" in text


def test_isolated_tenants_pass():
    network = connections(default_deny("shop"), default_deny("bank"))

    assert failures(network) == {}
    assert judged(network).conclude()[0] is Verdict.PASSED


def test_the_table_lists_closed_connections():
    network = connections(default_deny("shop"), default_deny("bank"))

    rows = {(row["source"], row["target"], row["observed"]) for row in network.table("shop")}

    assert rows == {("shop", "bank/ledger", "closed")}


@pytest.mark.parametrize(
    ("peer", "label"),
    [
        (
            {"namespaceSelector": {}, "podSelector": {"matchLabels": {"env": "production"}}},
            "env=production",
        ),
        (
            {
                "namespaceSelector": {
                    "matchExpressions": [{"key": "quarantine", "operator": "DoesNotExist"}]
                },
                "podSelector": {
                    "matchExpressions": [{"key": "role", "operator": "In", "values": ["client"]}]
                },
            },
            "role=client",
        ),
    ],
    ids=["matchLabels", "matchExpressions"],
)
def test_a_label_that_every_pod_can_have_restricts_nothing(peer, label):
    """No pod of the shop has the label, but anyone who creates pods there can set it."""
    rule = {"from": [peer], "ports": [{"port": "sql"}]}
    entry = policy("bank", "entry", podSelector={}, ingress=[rule])
    expected = ("other tenants → tenant bank", "ingress-from-all-namespaces:TCP 5432")

    network = connections(entry, default_deny("shop"))
    text = failures(network)["tenant shop → tenant bank"]

    assert expected in detection.failures(judged(network))
    assert f"{label} → bank/ledger" in text
    assert "bank/entry" in text


def test_labels_that_a_tenant_cannot_choose_open_no_connection():
    """Each pod of the shop must have the label tenant=shop, so none can have tenant=bank."""
    shop = tenant("shop", "web", labels={"tenant": "shop"})
    peer = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"tenant": "bank"}}}
    entry = policy("bank", "entry", podSelector={}, ingress=[{"from": [peer]}])
    network = connections(entry, default_deny("shop"), tenants=(shop, BANK))

    assert failures(network) == {}


def test_a_connection_that_both_ends_allow_is_open():
    allow_egress = policy(
        "shop", "home", podSelector={}, policyTypes=["Ingress", "Egress"], egress=[{"to": []}]
    )

    assert open_connections(connections(allow_egress)) == {("shop", "bank/ledger", "every port")}


def test_a_connection_that_only_the_source_denies_is_closed():
    deny_egress = policy("shop", "home", podSelector={}, policyTypes=["Ingress", "Egress"])

    assert open_connections(connections(deny_egress)) == set()


def test_tenants_with_the_same_access_share_a_finding():
    network = connections(default_deny("shop"), default_deny("lab"), tenants=(SHOP, BANK, LAB))

    assert list(failures(network)) == ["tenants shop, lab → tenant bank"]


def test_a_tenant_that_a_policy_selects_gets_its_own_finding():
    allow_lab = policy("bank", "friend", podSelector={}, ingress=[{"from": FROM_LAB}])

    network = connections(
        default_deny("shop"), default_deny("lab"), allow_lab, tenants=(SHOP, BANK, LAB)
    )

    assert detection.failures(judged(network)) == [
        ("tenant lab → tenant bank", "ingress-from-tenant:every port")
    ]


def with_lab_as_visitor(ingress_rule):
    """Returns the connections if the bank has this rule, and expects the lab on port 5432."""
    visitor = Visitor(name="lab", namespace={"team": "lab"}, port=5432)
    bank = tenant("bank", "ledger", visitors=(visitor,))
    allow_lab = policy("bank", "lab", podSelector={}, ingress=[ingress_rule])
    return connections(allow_lab, default_deny("lab"), tenants=(LAB, bank))


def test_a_declared_visitor_may_reach_its_port():
    network = with_lab_as_visitor({"from": FROM_LAB, "ports": [{"port": 5432}]})

    assert failures(network) == {}
    assert open_connections(network) == {("lab", "bank/ledger", "TCP 5432")}


def test_a_workload_that_may_be_open_is_named_beside_one_that_is_open():
    """An exception for the certain opening must not hide what could not be decided."""
    bank = tenant("bank", "ledger", "vault")
    ledger = {"matchLabels": {"app": "ledger"}}
    from_shop = {"from": [{"namespaceSelector": {"matchLabels": {"name": "shop"}}}]}
    from_lab = {"from": FROM_LAB}
    network = connections(
        default_deny("lab"),
        policy("bank", "ledger", podSelector=ledger, ingress=[from_lab]),
        policy("bank", "others", podSelector={}, ingress=[from_shop]),
        tenants=(LAB, bank),
        relabelling={"lab": "alice"},
    )

    findings = judged(network).findings
    verdicts = {f.verdict for f in findings if f.subject == "tenant lab → tenant bank"}

    assert verdicts == {Verdict.FAILED, Verdict.INCONCLUSIVE}


def test_a_declared_visitor_that_reaches_other_ports_fails():
    network = with_lab_as_visitor({"from": FROM_LAB})

    assert "TCP 1-5431, 5433-65535; UDP; SCTP" in failures(network)["tenant lab → tenant bank"]


@pytest.mark.parametrize("isolated", [[], ["bank", "shop"]], ids=["open", "closed"])
def test_a_policy_that_cannot_be_evaluated_is_inconclusive(isolated):
    unevaluated = [Unevaluated("CiliumNetworkPolicy sql", "bank")]
    network = connections(*map(default_deny, isolated), unevaluated=unevaluated)

    verdict, reason = judged(network).conclude()

    assert verdict is Verdict.INCONCLUSIVE
    assert "CiliumNetworkPolicy sql" in reason


@pytest.fixture
def admin_allow():
    """Isolated tenants, and an AdminNetworkPolicy that lets the shop reach port 5432."""
    rule = {"action": "Allow", "from": [{"namespaces": {"matchLabels": {"team": "shop"}}}]}
    rule["ports"] = [{"portNumber": {"port": 5432}}]
    spec = {"priority": 1, "subject": {"namespaces": {}}, "ingress": [rule]}
    allow = admin.AdminPolicy.of(
        {"kind": "AdminNetworkPolicy", "metadata": {"name": "sql"}, "spec": spec}
    )
    return connections(default_deny("shop"), default_deny("bank"), admin=[allow])


def test_an_admin_network_policy_overrides_a_default_deny(admin_allow):
    assert open_connections(admin_allow) == {("shop", "bank/ledger", "TCP 5432")}


def test_the_remedy_names_the_rule_of_the_admin_network_policy(admin_allow):
    [finding] = failed_findings(admin_allow)

    assert finding.subject == "tenant shop → tenant bank"
    assert "limit AdminNetworkPolicy sql, rule 0" in finding.remedy


def test_a_long_table_merges_the_closed_connections_of_a_workload(monkeypatch):
    monkeypatch.setattr(tenant_connections, "ROWS", 4)
    network = connections(default_deny("shop"), default_deny("lab"), tenants=(SHOP, BANK, LAB))
    rows = [(row["source"], row["target"], row["observed"]) for row in network.table()]

    assert rows[:2] == [("shop", "bank/ledger", "open"), ("lab", "bank/ledger", "open")]
    assert rows[2] == ("(all other tenants)", "shop/web", "closed")


def test_all_ports_of_all_protocols_are_shown_as_every_port():
    ports = [PortRange(protocol, 1, LAST) for protocol in (TCP, UDP, SCTP)]

    assert in_words(ports) == "every port"


def test_port_ranges_are_shown_in_their_shortest_form():
    ports = [PortRange(UDP, 1, LAST), PortRange(TCP, 81, 90), PortRange(TCP, 80, 80)]

    assert in_words(ports) == "TCP 80-90; UDP"


def tcp_range(start, length):
    return PortRange(TCP, start, min(start + length, LAST))


def tcp_partition(rule_ports):
    return [part for part in ranges(rule_ports) if part.protocol == TCP]


RULE_PORTS = st.lists(st.builds(tcp_range, st.integers(1, LAST), st.integers(0, 9)), max_size=6)


@examples(20, 200)
@given(RULE_PORTS)
def test_ranges_cover_each_port_once(rule_ports):
    parts = tcp_partition(rule_ports)

    assert parts[0].start == 1
    assert parts[-1].end == LAST
    assert all(lower.end + 1 == upper.start for lower, upper in itertools.pairwise(parts))


@examples(20, 200)
@given(RULE_PORTS)
def test_no_range_crosses_the_boundary_of_a_rule(rule_ports):
    for part, rule in product(tcp_partition(rule_ports), rule_ports):
        is_outside = part.end < rule.start or part.start > rule.end
        is_inside = rule.start <= part.start <= part.end <= rule.end
        assert is_outside or is_inside


def tenant_of(endpoints, name):
    """Returns a tenant with the pods of one namespace that are on the pod network."""
    pods = [pod for pod in endpoints if isinstance(pod, Pod) and not pod.host_network]
    workloads = tuple(running(pod.name, pod) for pod in pods if pod.namespace.name == name)
    return TenantPods(name, (workloads[0].pod.namespace,), workloads)


def opens(opening, workload, protocol, number):
    return opening.target is workload and any(
        port.protocol == protocol and port.start <= number <= port.end for port in opening.ports
    )


@examples(30, 800)
@given(places(), policies, labels)
def test_reachability_agrees_with_evaluating_each_connection(endpoints, specs, new_labels):
    """For running pods it agrees exactly. For a new pod with any labels, it misses no open port."""
    parsed = [of(written(spec, home, f"p{number}")) for number, (home, spec) in enumerate(specs)]
    source = tenant_of(endpoints, "one")
    target = tenant_of(endpoints, "two")
    new_pod = Pod("new", source.namespaces[0], source.workloads[0].pod.ip, new_labels)

    result = reachability_of(Rules(parsed, []), [source, target]).between(source, target)
    openings = result.openings

    for server, port in product(target.workloads, WIRE):
        matching = [opening for opening in openings if opens(opening, server, *port)]
        clients = {name for opening in matching for name in opening.pods}
        for client in source.workloads:
            is_allowed = evaluate(parsed, client.pod, server.pod, *port).allowed
            assert is_allowed == (str(client) in clients)
        may_be_open = matching or server in result.doubts
        assert may_be_open or not evaluate(parsed, new_pod, server.pod, *port)


def findings_with_wide_rule(*other_policies):
    """Returns the failures if the second rule of a policy opens a port of shop/web to all namespaces."""
    rules = [{"from": [{"podSelector": {}}]}, {"ports": [{"port": 5432}]}]
    wide = policy("shop", "sql", podSelector={"matchLabels": {"app": "web"}}, ingress=rules)
    return failed_findings(connections(wide, default_deny("bank"), *other_policies))


def test_a_missing_default_deny_and_a_wide_rule_are_both_reported():
    not_isolated, wide_rule = findings_with_wide_rule()

    assert not_isolated.code == "ingress-not-isolated:every port"
    assert not_isolated.targets == ("shop/worker: every port",)
    assert wide_rule.code == "ingress-from-all-namespaces:TCP 5432"
    assert wide_rule.targets == ("shop/web: TCP 5432",)


def test_the_remedy_names_only_the_wide_rule():
    _, wide_rule = findings_with_wide_rule()

    assert "spec.ingress[1] of NetworkPolicy shop/sql" in wide_rule.remedy
    assert "spec.ingress[0]" not in wide_rule.remedy


def test_adding_a_default_deny_does_not_change_the_finding_of_a_wide_rule():
    _, wide_rule = findings_with_wide_rule()

    assert findings_with_wide_rule(default_deny("shop")) == [wide_rule]


def test_a_new_pod_may_need_a_later_value_of_several_labels():
    """Only a pod with zone=shared and tier=shared may both leave the shop and enter the bank."""

    def selector(first_value):
        values = [first_value, "shared"]
        expressions = [{"key": key, "operator": "In", "values": values} for key in ("zone", "tier")]
        return {"matchExpressions": expressions}

    admitted = {"namespaceSelector": {}, "podSelector": selector("bank")}
    network = connections(
        policy("shop", "deny", podSelector={}, policyTypes=["Ingress", "Egress"]),
        policy("shop", "out", podSelector=selector("shop"), policyTypes=["Egress"], egress=[{}]),
        policy("bank", "in", **ISOLATED, ingress=[{"from": [admitted]}]),
    )

    assert len(failures(network)) == 1


def each_in(keys, values):
    """A selector that requires one of the values for each key."""
    return {"matchExpressions": [{"key": key, "operator": "In", "values": values} for key in keys]}


def one_port_between(leaving, entering):
    """Policies that let the pods of one selector leave the shop, and those of another enter the bank."""
    peer = {"namespaceSelector": {}, "podSelector": entering}
    return [
        policy("shop", "deny", podSelector={}, policyTypes=["Ingress", "Egress"]),
        policy("shop", "out", podSelector=leaving, policyTypes=["Egress"], egress=[{}]),
        policy("bank", "in", **ISOLATED, ingress=[{"from": [peer], "ports": [{"port": 8080}]}]),
    ]


def test_equivalent_label_values_are_not_tried_in_every_combination(monkeypatch):
    values = ["1", "2", "3", "4"]
    monkeypatch.setattr(witness, "MAX_STEPS", 200)  # of 4,096 combinations
    network = connections(*one_port_between(each_in("abc", values), each_in("xyz", values)))

    assert len(failures(network)) == 1


def test_a_declared_visitor_does_not_stand_for_other_label_values():
    """The policies treat the values "declared" and "other" alike."""
    visitor = Visitor(name="shop", namespace={"team": "shop"}, labels={"a": "declared"}, port=8080)
    bank = tenant("bank", "ledger", visitors=(visitor,))
    leaving = each_in("ab", ["shop", "declared", "other"])
    entering = each_in("ab", ["bank", "declared", "other"])

    network = connections(*one_port_between(leaving, entering), tenants=(SHOP, bank))

    assert len(failures(network)) == 1


@given(st.lists(st.lists(st.sampled_from("1234"), min_size=1, unique=True), min_size=4, max_size=4))
def test_a_new_pod_connects_if_the_selectors_share_a_value_of_each_label(value_lists):
    leaving_a, leaving_b, entering_a, entering_b = value_lists
    leaving = each_in("a", leaving_a)
    leaving["matchExpressions"] += each_in("b", leaving_b)["matchExpressions"]
    entering = each_in("a", entering_a)
    entering["matchExpressions"] += each_in("b", entering_b)["matchExpressions"]
    share_values = set(leaving_a) & set(entering_a) and set(leaving_b) & set(entering_b)

    network = connections(*one_port_between(leaving, entering))

    assert bool(failures(network)) == bool(share_values)


def admitting_block(cidr, *more_peers):
    peers = [{"ipBlock": {"cidr": cidr}}, *more_peers]
    return policy("bank", "block", podSelector={}, ingress=[{"from": peers}])


@pytest.mark.parametrize(
    ("more_peers", "ip_block"), [([], True), ([{"namespaceSelector": {}}], False)]
)
def test_an_opening_says_whether_it_needs_an_ip_block(more_peers, ip_block):
    network = connections(admitting_block("10.0.0.0/8", *more_peers), default_deny("shop"))

    [opening] = network.openings(BANK)["shop"]

    assert opening.ip_block is ip_block


def test_an_ip_block_with_only_some_pod_addresses_proves_no_isolation():
    """No pod of the shop has such an address now, but a new one may get it."""
    network = connections(admitting_block("10.3.0.0/16"), tenants=(SHOP, BANK, LAB))

    assert [row["observed"] for row in network.table("shop", "bank")] == ["not evaluated"]


def test_the_remedy_names_each_rule_that_admits_a_tenant():
    rules = [policy("bank", name, podSelector={}, ingress=[{"from": FROM_LAB}]) for name in "ab"]

    [finding] = failed_findings(connections(*rules, default_deny("lab"), tenants=(LAB, BANK)))

    assert "bank/a" in finding.remedy
    assert "bank/b" in finding.remedy
