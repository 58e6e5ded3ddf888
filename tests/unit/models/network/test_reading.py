"""Written policies are judged where probes cannot dial: other ports, pods with other labels, further namespaces."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.network_isolation import network
from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import Table
from pytest_k8sha.checks.tenancy.network_isolation.survey import Survey
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network import policy
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.tenants.tenant import Tenant
from tests.unit.network_worlds import NODE1, NODE2
from tests.unit.network_worlds import policy as written

GOOD = bundled("fixtures", "tenants", "good")
VISITOR = {
    "name": "ingress",
    "namespace": {"k8sha.dev/serves": "ingress"},
    "labels": {"app": "in"},
    "port": 8080,
}
INTO, OUT, NEIGHBOURS = network.into_tenants, network.out_of_tenants, network.cross_tenant


def good(namespace: str) -> list[policy.Policy]:
    return [
        policy.of(obj) for obj in manifests.load([GOOD / "network.yaml"], {"tenant": namespace})
    ]


def surveyed(
    *more: policy.Policy, spaces: tuple[str, ...] = ("acme",), **labels: dict[str, str]
) -> Any:
    """Two good tenants with these further policies, where no packet was sent."""
    names = [*spaces, "globex", "outside"]
    known = {
        n: Namespace(n, {"kubernetes.io/metadata.name": n, **labels.get(n, {})}) for n in names
    }
    probes = {n: [Pod(f"{n}-probe", known[n], f"10.244.0.{i}")] for i, n in enumerate(names, 1)}
    order = TenantSpec.model_validate(
        {"expects": {"labels": {"tenant": "x"}, "visitors": [VISITOR]}}
    )
    tenants = [Tenant(None, of[0], of, {}, spec=order) for of in (spaces, ("globex",))]  # type: ignore[arg-type]
    probes = SimpleNamespace(
        nodes=[NODE1, NODE2], pods=probes, namespaces=known, host=[], every=[], sctp=[]
    )
    settled = SimpleNamespace(stable=True, table=Table({}, {}))
    owner = {one.namespace: one.name for one in tenants}
    rules = Rules([*good("acme"), *good("globex"), *more])
    return Survey(probes, rules, owner, "outside", [], settled, settled, tenants=tenants)  # type: ignore[arg-type]


def messages_of(check: Any, survey: Any) -> str:
    """What the check holds against the tenants."""
    judge = Judge()
    check(judge, survey)
    return "\n".join(
        f"{f.subject}: {f.seen}" for f in judge.findings if f.verdict is Verdict.FAILED
    )


@pytest.mark.parametrize("check", [INTO, OUT, NEIGHBOURS])
def test_good_policies_leave_nothing_open(check: Any) -> None:
    """Visitors, the name server and the tenant's own pods are named; and reading alone proves nothing either way."""
    judge = Judge()
    check(judge, surveyed())
    assert judge.findings == []


@pytest.mark.parametrize(
    ("check", "spec", "said"),
    [
        (INTO, {"podSelector": {}, "ingress": [{"ports": [{"port": 5432}]}]}, "TCP 5432"),
        (INTO, {"podSelector": {}, "ingress": [{"ports": [{"port": "metrics"}]}]}, "TCP metrics"),
        (INTO, {"podSelector": {}, "ingress": [{"ports": [{"protocol": "UDP"}]}]}, "UDP 8080"),
        (INTO, {"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [{}]}, "'app': 'web'"),
        (
            INTO,
            {
                "podSelector": {
                    "matchExpressions": [{"key": "app", "operator": "In", "values": ["a", "b"]}]
                }
            }
            | {"ingress": [{}]},
            "'app': 'a'",
        ),
        (
            OUT,
            {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"ports": [{"port": 443}]}]},
            "TCP 443",
        ),
        *(
            (
                INTO,
                {
                    "podSelector": {},
                    "ingress": [{"from": [{"namespaceSelector": {"matchExpressions": [one]}}]}],
                },
                "8080",
            )
            for one in (
                {"key": "kubernetes.io/metadata.name", "operator": "Exists"},
                {
                    "key": "kubernetes.io/metadata.name",
                    "operator": "NotIn",
                    "values": ["kube-system"],
                },
                {"key": "quarantine", "operator": "DoesNotExist"},
            )
        ),
        (
            INTO,
            {
                "podSelector": {},
                "ingress": [
                    {
                        "from": [
                            {"ipBlock": {"cidr": "0.0.0.0/1"}},
                            {"ipBlock": {"cidr": "128.0.0.0/1"}},
                        ]
                    }
                ],
            },
            "8080",
        ),
    ],
)
def test_a_rule_for_every_peer_is_found(check: Any, spec: dict[str, Any], said: str) -> None:
    """On a port where no probe listens, by its name, or for pods whose labels no probe has; with the policy's name."""
    check(judge := Judge(), surveyed(written(name="hole", **spec)))
    (finding,) = (finding for finding in judge.findings if finding.verdict is Verdict.FAILED)
    assert (finding.name, finding.code.partition(":")[0]) == ("tenant acme", "allowed-by-policy")
    assert said in finding.seen
    assert "acme/hole" in finding.seen


def test_neighbours_are_open_only_where_both_ends_are() -> None:
    """One end's rule for every peer lets no neighbour in whose own policies keep it at home. The labels that either
    end's rules ask for may have to be on one pod."""
    friend = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"role": "friend"}}}
    entry = written(
        name="entry", podSelector={}, ingress=[{"from": [friend], "ports": [{"port": 5432}]}]
    )
    client = {"matchLabels": {"app": "client"}}
    leaving = written("globex", "leaving", podSelector=client, policyTypes=["Egress"], egress=[{}])
    assert messages_of(NEIGHBOURS, surveyed(entry)) == ""
    text = messages_of(NEIGHBOURS, surveyed(entry, leaving))
    assert (
        "globex {'app': 'client', 'role': 'friend', 'tenant': 'x'} → acme {'tenant': 'x'} TCP 5432"
        in text
    )


def test_a_port_may_have_a_number_at_one_end_and_a_name_at_the_other() -> None:
    """The author of a pod gives the number its name."""
    everywhere = {"namespaceSelector": {}}
    entry = written(
        name="entry", podSelector={}, ingress=[{"from": [everywhere], "ports": [{"port": "https"}]}]
    )
    leaving = {
        "policyTypes": ["Egress"],
        "egress": [{"to": [everywhere], "ports": [{"port": 8443}]}],
    }
    text = messages_of(
        NEIGHBOURS, surveyed(entry, written("globex", "leaving", podSelector={}, **leaving))
    )
    assert "acme/entry" in text
    assert "globex/leaving" in text


def test_a_neighbour_may_be_a_visitor() -> None:
    """At the port that is declared, and at no other."""
    peer = {
        "namespaceSelector": {"matchLabels": VISITOR["namespace"]},
        "podSelector": {"matchLabels": {"app": "in"}},
    }
    leaving = written("globex", "leaving", podSelector={}, policyTypes=["Egress"], egress=[{}])
    for port, wanted in ((8080, False), (8443, True)):
        entry = written(
            name="entry", podSelector={}, ingress=[{"from": [peer], "ports": [{"port": port}]}]
        )
        survey = surveyed(entry, leaving, globex=VISITOR["namespace"])  # type: ignore[arg-type]
        assert ("acme/entry" in messages_of(NEIGHBOURS, survey)) is wanted


def test_a_further_namespace_is_read_and_its_packets_are_reported_as_missing() -> None:
    """A second namespace without policies is open to every pod; no probe goes there, and the report says so."""
    survey = surveyed(spaces=("acme", "acme-2"))
    for check in (INTO, OUT, network.every_node):
        assert "acme-2" in messages_of(check, survey)
    judge = Judge()
    network.same_tenant(judge, survey)
    (left,) = judge.findings
    assert (left.verdict, "acme-2" in left.subject) == (Verdict.NOT_EVALUATED, True)
    assert messages_of(INTO, surveyed(*good("acme-2"), spaces=("acme", "acme-2"))) == ""


def test_a_visitor_at_a_named_port_does_not_hide_another_pod_of_the_same_rule(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setitem(VISITOR, "port", 5432)  # not the number that is tried for a name

    def survey_admitting(*apps: str) -> Any:
        pods = {"matchExpressions": [{"key": "app", "operator": "In", "values": list(apps)}]}
        rule = {"from": [{"namespaceSelector": {}, "podSelector": pods}], "ports": [{"port": "db"}]}
        entry = written(name="entry", podSelector={}, ingress=[rule])
        leaving = written(
            "globex", "leaving", podSelector=pods, policyTypes=["Egress"], egress=[{}]
        )
        return surveyed(entry, leaving, globex={"k8sha.dev/serves": "ingress"})

    assert messages_of(NEIGHBOURS, survey_admitting("in")) == ""
    assert "'app': 'other'" in messages_of(NEIGHBOURS, survey_admitting("in", "other"))


@pytest.mark.parametrize(
    ("ports", "expected"),
    [
        ([{"port": 8080}], "*: TCP 8080"),
        ([{"port": 8080, "endPort": 9000}], "*: TCP 8080-9000"),
        ([], "*: every port"),
    ],
)
def test_the_targets_have_all_open_ports(ports: list[Any], expected: str) -> None:
    hole = written(name="hole", podSelector={}, ingress=[{"ports": ports}])
    INTO(judge := Judge(), surveyed(hole))

    (finding,) = (finding for finding in judge.findings if finding.verdict is Verdict.FAILED)
    assert (finding.code, finding.targets) == ("allowed-by-policy:TCP 8080", (expected,))
