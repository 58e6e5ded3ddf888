"""Which workloads the tenants of a cluster reach of each other, by the written policies and the pods that run."""

from __future__ import annotations

import itertools
from itertools import product
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.clusters.spec import Visitor
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.tenancy.network import admin, tenant_connections
from pytest_k8sha.rules.tenancy.network.endpoints import (
    SCTP,
    TCP,
    UDP,
    Address,
    NamedPort,
    Namespace,
    Pod,
)
from pytest_k8sha.rules.tenancy.network.evaluate import evaluate
from pytest_k8sha.rules.tenancy.network.policy import Policy, of
from pytest_k8sha.rules.tenancy.network.port_ranges import LAST, PortRange, in_words, ranges
from pytest_k8sha.rules.tenancy.network.reachability import Reachability, TenantPods, Workload
from pytest_k8sha.rules.tenancy.network.tenant_connections import TenantConnections
from pytest_k8sha.rules.tenancy.network.unevaluated import Unevaluated
from pytest_k8sha.suites.tenancy.network_isolation.survey import Rules
from pytest_k8sha.suites.tenancy.network_isolation.written_connections import judge_connections
from tests import detection
from tests.thorough import examples
from tests.unit.network_worlds import policy, written
from tests.unit.rules.tenancy.network.test_bruteforce import WIRE, labels, places, policies

ISOLATED = {"podSelector": {}, "policyTypes": ["Ingress"]}


def namespace(name: str, **labels: str) -> Namespace:
    return Namespace(name, {"kubernetes.io/metadata.name": name, **labels})


def tenant(name: str, *apps: str, **expected: Any) -> TenantPods:
    """A tenant with a workload for each app, in a namespace of its own name."""
    space = namespace(name, team=name)
    pods = [
        Pod(
            f"{app}-0",
            space,
            f"10.{len(name)}.0.{number}",
            {"app": app},
            ports=(NamedPort("sql", 5432),),
        )
        for number, app in enumerate(apps, 1)
    ]
    return TenantPods(
        name, (space,), tuple(Workload(pod.labels["app"], pod) for pod in pods), **expected
    )


SHOP, BANK, LAB = (
    tenant("shop", "web", "worker"),
    tenant("bank", "ledger"),
    tenant("lab", "notebook"),
)


def connections(
    *policies: Policy, tenants: tuple[TenantPods, ...] = (SHOP, BANK), **more: Any
) -> TenantConnections:
    above = more.pop("admin", [])
    rules = {key: more.pop(key) for key in ("unevaluated", "cilium") if key in more}
    reachability = Reachability(policies, above, address="10.99.0.1")
    return TenantConnections(tenants, Rules([*policies], above, **rules), reachability, **more)


def judged(found: TenantConnections) -> Judge:
    judge = Judge()
    judge_connections(judge, found)
    return judge


def failures(found: TenantConnections) -> dict[str, str]:
    return {
        f.subject: f"{f.seen}; {f.remedy}"
        for f in judged(found).findings
        if f.verdict is Verdict.FAILED
    }


def ways(found: TenantConnections) -> set[tuple[str, str, str]]:
    return {
        (row["source"], row["target"], row["port"])
        for row in found.table()
        if row["observed"] == "open"
    }


def test_a_policy_that_selects_no_pod_leaves_the_database_open() -> None:
    """The finding names the pods, the ports, and the selector that matches none, with the labels that the pods have."""
    misspelt = policy(
        "bank", "only-bank", podSelector={"matchLabels": {"app": "leger"}}, ingress=[]
    )
    found = connections(misspelt, policy("shop", "deny", **ISOLATED))
    assert ways(found) == {("shop", "bank/ledger", "every port")}
    (text,) = failures(found).values()
    assert detection.failures(judged(found)) == [
        ("other tenants → tenant bank", "ingress-not-isolated:every port")
    ]
    assert "shop/web, shop/worker → bank/ledger, every port" in text
    assert all(
        value in text for value in ("podSelector", "bank/only-bank", "app=leger", "app=ledger")
    )


def test_closed_ways_pass_and_are_in_the_table() -> None:
    """The answer to "does the shop reach the bank's ledger" is a row, also where it is no."""
    found = connections(*(policy(name, "deny", **ISOLATED) for name in ("shop", "bank")))
    assert failures(found) == {}
    assert judged(found).conclude()[0] is Verdict.PASSED
    assert {(row["source"], row["target"], row["observed"]) for row in found.table("shop")} == {
        ("shop", "bank/ledger", "closed")
    }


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
)
def test_a_label_that_every_pod_can_have_restricts_nothing(
    peer: dict[str, Any], label: str
) -> None:
    """No pod of the shop has the label, and anyone who creates pods there can give it to one."""
    entry = policy(
        "bank", "entry", podSelector={}, ingress=[{"from": [peer], "ports": [{"port": "sql"}]}]
    )
    found, pair = (
        connections(entry, policy("shop", "deny", **ISOLATED)),
        "tenant shop → tenant bank",
    )
    assert (
        "other tenants → tenant bank",
        "ingress-from-all-namespaces:TCP 5432",
    ) in detection.failures(judged(found))
    assert all(value in failures(found)[pair] for value in (f"{label} → bank/ledger", "bank/entry"))


def test_labels_that_a_tenant_cannot_choose_are_no_way_in() -> None:
    """Each pod of the shop must have the label tenant=shop, so none can have tenant=bank."""
    shop = tenant("shop", "web", labels={"tenant": "shop"})
    peer = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"tenant": "bank"}}}
    entry = policy("bank", "entry", podSelector={}, ingress=[{"from": [peer]}])
    found = connections(entry, policy("shop", "deny", **ISOLATED), tenants=(shop, BANK))
    assert failures(found) == {}


def test_a_way_that_one_end_closes_is_closed() -> None:
    """The bank admits every peer, and no pod of the shop, whatever its labels, may leave it."""
    leaving = policy(
        "shop", "home", podSelector={}, policyTypes=["Ingress", "Egress"], egress=[{"to": []}]
    )
    staying = policy("shop", "home", podSelector={}, policyTypes=["Ingress", "Egress"])
    assert ways(connections(leaving)) == {("shop", "bank/ledger", "every port")}
    assert ways(connections(staying)) == set()


def test_tenants_that_reach_the_same_share_a_finding() -> None:
    """One finding for the open bank, not one for each neighbour; and a tenant that is named has its own."""
    closed = [policy(name, "deny", **ISOLATED) for name in ("shop", "lab")]
    assert [*failures(connections(*closed, tenants=(SHOP, BANK, LAB)))] == [
        "tenants shop, lab → tenant bank"
    ]
    friend = {"namespaceSelector": {"matchLabels": {"team": "lab"}}}
    entry = policy("bank", "friend", podSelector={}, ingress=[{"from": [friend]}])
    judge = judged(connections(*closed, entry, tenants=(SHOP, BANK, LAB)))
    assert detection.failures(judge) == [
        ("tenant lab → tenant bank", "ingress-from-tenant:every port")
    ]


def test_a_visitor_that_the_tenant_expects_is_no_breach() -> None:
    """At its port; the same policy without a port opens the others as well."""
    visitor = Visitor(name="lab", namespace={"team": "lab"}, port=5432)
    bank = tenant("bank", "ledger", visitors=(visitor,))
    peer = {"from": [{"namespaceSelector": {"matchLabels": {"team": "lab"}}}]}
    closed = policy("lab", "deny", **ISOLATED)
    narrow = policy("bank", "lab", podSelector={}, ingress=[{**peer, "ports": [{"port": 5432}]}])
    found = connections(narrow, closed, tenants=(LAB, bank))
    assert failures(found) == {}
    assert ways(found) == {("lab", "bank/ledger", "TCP 5432")}
    wide = connections(
        policy("bank", "lab", podSelector={}, ingress=[peer]), closed, tenants=(LAB, bank)
    )
    assert "TCP 1-5431, 5433-65535; UDP; SCTP" in failures(wide)["tenant lab → tenant bank"]


def test_policies_of_other_kinds_leave_the_answer_open() -> None:
    """A CiliumNetworkPolicy may open what is closed and close what is open: inconclusive, with its name."""
    for closed in ([], [policy("bank", "deny", **ISOLATED), policy("shop", "deny", **ISOLATED)]):
        found = connections(*closed, unevaluated=[Unevaluated("CiliumNetworkPolicy sql", "bank")])
        verdict, reason = judged(found).conclude()
        assert verdict is Verdict.INCONCLUSIVE
        assert "CiliumNetworkPolicy sql" in reason


def test_an_administrators_policy_opens_a_closed_namespace() -> None:
    """It is asked before the tenant's own policies."""
    rule = {"action": "Allow", "from": [{"namespaces": {"matchLabels": {"team": "shop"}}}]}
    rule["ports"] = [{"portNumber": {"port": 5432}}]
    spec = {"priority": 1, "subject": {"namespaces": {}}, "ingress": [rule]}
    allow = admin.AdminPolicy.of(
        {"kind": "AdminNetworkPolicy", "metadata": {"name": "sql"}, "spec": spec}
    )
    found = connections(
        *(policy(name, "deny", **ISOLATED) for name in ("shop", "bank")), admin=[allow]
    )
    assert ways(found) == {("shop", "bank/ledger", "TCP 5432")}
    assert "AdminNetworkPolicy sql" in failures(found)["tenant shop → tenant bank"]
    assert [
        f.remedy
        for f in judged(found).findings
        if "limit AdminNetworkPolicy sql, rule 0" in f.remedy
    ]


def test_the_table_of_a_large_cluster_stays_short(monkeypatch: pytest.MonkeyPatch) -> None:
    """What is open has its rows, and the tenants that do not reach a workload share one."""
    monkeypatch.setattr(tenant_connections, "ROWS", 4)
    found = connections(
        *(policy(name, "deny", **ISOLATED) for name in ("shop", "lab")), tenants=(SHOP, BANK, LAB)
    )
    rows = [(row["source"], row["target"], row["observed"]) for row in found.table()]
    assert rows[:2] == [("shop", "bank/ledger", "open"), ("lab", "bank/ledger", "open")]
    assert rows[2] == ("(all other tenants)", "shop/web", "closed")


def test_ports_in_words() -> None:
    """Neighbouring ranges are one; a whole protocol has no numbers."""
    everything = [PortRange(protocol, 1, LAST) for protocol in (TCP, UDP, SCTP)]
    assert in_words(everything) == "every port"
    assert (
        in_words([PortRange(UDP, 1, LAST), PortRange(TCP, 81, 90), PortRange(TCP, 80, 80)])
        == "TCP 80-90; UDP"
    )


@examples(20, 200)
@given(st.lists(st.tuples(st.integers(1, LAST), st.integers(0, 9)), max_size=6))
def test_ranges_cover_each_port_once(named: list[tuple[int, int]]) -> None:
    """Whatever the rules name; and no range holds a part of a named one."""
    entries = [PortRange(TCP, start, min(start + more, LAST)) for start, more in named]
    cut = [port for port in ranges(entries) if port.protocol == TCP]
    assert cut[0].start == 1
    assert cut[-1].end == LAST
    assert all(a.end + 1 == b.start for a, b in itertools.pairwise(cut))
    assert all(
        port.end < entry.start
        or port.start > entry.end
        or entry.start <= port.start <= port.end <= entry.end
        for port in cut
        for entry in entries
    )


@examples(30, 800)
@given(places(), policies, labels)
def test_no_open_way_is_missed(
    everybody: list[Pod | Address],
    written_down: list[tuple[str, dict[str, Any]]],
    new: dict[str, str],
) -> None:
    """Running pods reach what the evaluator says of each pair and port, and nothing else. Where a new pod would be let
    in, whatever its labels, the port is open."""
    parsed = [
        of(written(spec, home, f"p{number}")) for number, (home, spec) in enumerate(written_down)
    ]
    pods = [pod for pod in everybody if isinstance(pod, Pod) and not pod.host_network]
    sides = {
        name: [Workload(pod.name, pod) for pod in pods if pod.namespace.name == name]
        for name in ("one", "two")
    }
    source, target = (
        TenantPods(name, (workloads[0].pod.namespace,), tuple(workloads))
        for name, workloads in sides.items()
    )
    address = "10.0.1.77"
    openings = [*Reachability(parsed, address=address).openings(source, target)]
    for to, wire in product(target.workloads, WIRE):
        here = [
            o
            for o in openings
            if o.target is to
            and any(p.protocol == wire[0] and p.start <= wire[1] <= p.end for p in o.ports)
        ]
        reaching = {name for opening in here for name in opening.pods}
        for workload in source.workloads:
            assert evaluate(parsed, workload.pod, to.pod, *wire).allowed == (
                str(workload) in reaching
            )
        stranger = Pod("new", source.namespaces[0], address, new)
        assert here or not evaluate(parsed, stranger, to.pod, *wire)


def test_a_missing_default_deny_and_a_wide_rule_are_both_reported() -> None:
    """Each has its own remedy, and adding the default deny leaves the other finding as it was."""
    rules = [{"from": [{"podSelector": {}}]}, {"ports": [{"port": 5432}]}]
    wide = policy("shop", "sql", podSelector={"matchLabels": {"app": "web"}}, ingress=rules)
    closed = policy("bank", "deny", **ISOLATED)
    unisolated, admitted = (f for f in judged(connections(wide, closed)).findings if f.is_failed)
    assert (unisolated.code, unisolated.targets) == (
        "ingress-not-isolated:every port",
        ("shop/worker: every port",),
    )
    assert (admitted.code, admitted.targets) == (
        "ingress-from-all-namespaces:TCP 5432",
        ("shop/web: TCP 5432",),
    )
    assert "spec.ingress[1] of NetworkPolicy shop/sql" in admitted.remedy
    assert "spec.ingress[0]" not in admitted.remedy
    after = judged(connections(wide, closed, policy("shop", "deny", **ISOLATED)))
    assert [finding for finding in after.findings if finding.is_failed] == [admitted]


def test_a_new_pod_may_need_a_later_value_of_several_labels() -> None:
    """Only a pod with zone=shared and tier=shared may both leave the shop and enter the bank."""

    def selector(first_value):
        values = [first_value, "shared"]
        expressions = [{"key": key, "operator": "In", "values": values} for key in ("zone", "tier")]
        return {"matchExpressions": expressions}

    admitted = {"namespaceSelector": {}, "podSelector": selector("bank")}
    found = connections(
        policy("shop", "deny", podSelector={}, policyTypes=["Ingress", "Egress"]),
        policy("shop", "out", podSelector=selector("shop"), policyTypes=["Egress"], egress=[{}]),
        policy("bank", "in", **ISOLATED, ingress=[{"from": [admitted]}]),
    )

    assert len(failures(found)) == 1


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


def test_equivalent_label_values_are_not_tried_in_every_combination(monkeypatch) -> None:
    values = ["1", "2", "3", "4"]
    sources = set()
    original = Reachability.evaluate

    def record(self, source, target, port):
        sources.add(frozenset(source.labels.items()))
        return original(self, source, target, port)

    monkeypatch.setattr(Reachability, "evaluate", record)
    found = connections(*one_port_between(each_in("abc", values), each_in("xyz", values)))

    assert len(failures(found)) == 1
    assert len(sources) < 200  # of 4,096 combinations


def test_a_declared_visitor_does_not_stand_for_other_label_values() -> None:
    """The policies treat the values "declared" and "other" alike."""
    visitor = Visitor(name="shop", namespace={"team": "shop"}, labels={"a": "declared"}, port=8080)
    bank = tenant("bank", "ledger", visitors=(visitor,))
    leaving = each_in("ab", ["shop", "declared", "other"])
    entering = each_in("ab", ["bank", "declared", "other"])

    found = connections(*one_port_between(leaving, entering), tenants=(SHOP, bank))

    assert len(failures(found)) == 1


@given(st.lists(st.lists(st.sampled_from("1234"), min_size=1, unique=True), min_size=4, max_size=4))
def test_a_new_pod_connects_if_the_selectors_share_a_value_of_each_label(value_lists) -> None:
    leaving_a, leaving_b, entering_a, entering_b = value_lists
    leaving = each_in("a", leaving_a)
    leaving["matchExpressions"] += each_in("b", leaving_b)["matchExpressions"]
    entering = each_in("a", entering_a)
    entering["matchExpressions"] += each_in("b", entering_b)["matchExpressions"]
    share_values = set(leaving_a) & set(entering_a) and set(leaving_b) & set(entering_b)

    found = connections(*one_port_between(leaving, entering))

    assert bool(failures(found)) == bool(share_values)
