"""Reachability agrees with the evaluation of single connections, and keeps its promises with add-ons."""

from __future__ import annotations

from dataclasses import replace
from itertools import product
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.network import witness
from pytest_k8sha.models.network.addon_policies import AddonPolicies
from pytest_k8sha.models.network.endpoints import Address, Pod
from pytest_k8sha.models.network.evaluate import Evaluator, evaluate
from pytest_k8sha.models.network.kubernetes_steps import KubernetesPolicies
from pytest_k8sha.models.network.openings import TenantPods, Workload
from pytest_k8sha.models.network.policy import of
from pytest_k8sha.models.network.reachability import Reachability
from tests.thorough import examples
from tests.unit.addon_clusters import (
    CLOSED,
    EVERY_PORT,
    UNKNOWN,
    answer,
    connections,
    pod,
    resource,
    rows,
)
from tests.unit.models.network.test_bruteforce import WIRE, labels, places, policies
from tests.unit.models.network.test_cilium import FROM_SHOP, policy
from tests.unit.models.network.test_reachability import judged
from tests.unit.network_worlds import written

ADMITS_ROLE = "ingress: [{fromEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: shop, role: client}}], PORTS}]"
CLIENTS = policy(ADMITS_ROLE.replace("PORTS", "toPorts: [{ports: [{port: '80', protocol: TCP}]}]"))


@examples(30, 800)
@given(places(), policies, labels)
def test_network_policies_mean_the_same_as_conditions(
    everybody: list[Pod | Address], specs: list[tuple[str, dict[str, Any]]], new: dict[str, str]
) -> None:
    """Running pods get the same answer, and no port is closed that a new pod with any labels would reach."""
    parsed = [of(written(spec, home, f"p{number}")) for number, (home, spec) in enumerate(specs)]
    pods = [
        replace(each, ips=())
        for each in everybody
        if isinstance(each, Pod) and not each.host_network
    ]
    pods = [each for each in pods if "." in each.ip]
    workloads = [Workload(each.name, each, 1, {"status": {"podIP": each.ip}}) for each in pods]
    sides = [tuple(w for w in workloads if w.pod.namespace.name == name) for name in ("one", "two")]
    if not all(sides):
        return
    source, target = (
        TenantPods(side[0].pod.namespace.name, (side[0].pod.namespace,), side) for side in sides
    )
    view: Any = SimpleNamespace(pods=[workload.obj for workload in workloads])
    kubernetes = KubernetesPolicies(Evaluator(parsed).policies_of, [])
    reachability = Reachability(AddonPolicies(view, pods[0].ip), kubernetes)
    result = reachability.between(source, target)
    for to, (protocol, port) in product(target.workloads, WIRE):
        openings = [o for o in result.openings if o.target is to]
        here = [
            o
            for o in openings
            if any(p.protocol == protocol and p.start <= port <= p.end for p in o.ports)
        ]
        for workload in source.workloads:
            expected = evaluate(parsed, workload.pod, to.pod, protocol, port).allowed
            assert reachability.allows(workload, to, protocol, port) is expected
            assert any(str(workload) in opening.pods for opening in here) is expected
        stranger = Pod("new", source.namespaces[0], pods[0].ip, new)
        assert here or to in result.doubts or not evaluate(parsed, stranger, to.pod, protocol, port)


def test_the_finding_names_the_pod_and_the_policy() -> None:
    (finding,) = (
        f for f in judged(connections(CLIENTS)).findings if f.subject == "tenant shop → tenant bank"
    )
    assert (finding.verdict, finding.code) == (Verdict.FAILED, "ingress-from-tenant:TCP 80")
    assert "role=client → bank/ledger, TCP 80" in finding.seen
    assert "CiliumNetworkPolicy.cilium.io bank/p" in finding.seen


def test_a_required_label_cannot_be_chosen() -> None:
    assert answer(CLIENTS, labels={"role": "tenant"}) == CLOSED


@pytest.mark.parametrize(("role", "agrees"), [("client", "yes"), ("other", "no")])
def test_only_a_declared_visitor_is_expected(role: str, agrees: str) -> None:
    visitor = SimpleNamespace(namespace={"team": "shop"}, labels={"role": role}, port=80)
    assert [row["agrees"] for row in rows(CLIENTS, visitors=[visitor])] == [agrees]


def test_a_namespace_label_that_the_tenant_can_set_proves_nothing() -> None:
    by_label = policy(
        "ingress: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.namespace.labels.team: lab}}]}]"
    )
    for obj, expected in (
        (by_label, UNKNOWN),
        (policy("ingress: [{fromEndpoints: [{}]}]"), CLOSED),
    ):
        found = replace(connections(obj), relabelling={"shop": "admin (sam)"})
        assert [row["observed"] for row in found.table("shop", "bank")] == [expected]


def test_an_unevaluated_part_affects_only_the_workloads_that_it_selects() -> None:
    unclear = policy(
        "ingress: [{fromEntities: [all], authentication: {mode: required}}]",
        "",
        "{matchLabels: {app: api}}",
    )
    found = rows(pod("bank/api"), pod("bank/ledger"), policy("ingress: [{}]"), unclear)
    assert {row["target"]: row["observed"] for row in found} == {
        "bank/api": UNKNOWN,
        "bank/ledger": CLOSED,
    }


def test_pods_of_one_controller_are_distinguished_by_their_proxy() -> None:
    owners = [{"controller": True, "kind": "StatefulSet", "name": "ledger"}]
    pods = (
        pod("bank/ledger", "istio-proxy", ownerReferences=owners),
        pod("bank/ledger", ownerReferences=owners),
    )
    assert (
        answer(*pods, resource("AuthorizationPolicy.security.istio.io", "bank/p"))
        == f"{CLOSED} | {EVERY_PORT}"
    )


@pytest.mark.parametrize(("namespace", "expected"), [("bank", UNKNOWN), ("shop", CLOSED)])
def test_an_unevaluated_plugin_can_still_overrule_its_own_end(
    namespace: str, expected: str
) -> None:
    assert (
        answer(policy("ingress: [{}]"), resource("NetworkPolicy.crd.antrea.io", f"{namespace}/p"))
        == expected
    )


def test_admin_policies_come_before_and_after_those_of_a_plugin() -> None:
    spec = "{priority: 1, subject: {namespaces: {}}, ingress: [{action: Deny, from: [{namespaces: {}}]}]}"
    for kind, expected in (
        ("AdminNetworkPolicy", CLOSED),
        ("BaselineAdminNetworkPolicy", EVERY_PORT),
    ):
        admin = resource(f"{kind}.policy.networking.k8s.io", "p", spec)
        assert answer(admin, policy(f"ingress: [{FROM_SHOP}]")) == expected


def test_a_search_that_ends_early_is_not_isolation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(witness, "MAX_STEPS", 0)
    (row,) = rows(CLIENTS)
    assert (row["observed"], row["why"]) == (UNKNOWN, f"not evaluated: {witness.TOO_MANY}")
