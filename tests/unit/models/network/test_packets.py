"""Measured packets outrank written policies. The measurements are supplied here; tests/kind sends real packets."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.network_isolation import (
    network,
    network_policies,
    probed_connections,
)
from pytest_k8sha.checks.tenancy.network_isolation.connectivity_table import Table
from pytest_k8sha.checks.tenancy.network_isolation.convergence import Settled
from pytest_k8sha.checks.tenancy.network_isolation.survey import Survey, unliftable
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network.connectivity_matrix import (
    Cell,
    ConnectionOutcome,
    Listener,
    ProbeResult,
    cells,
)
from pytest_k8sha.models.network.endpoints import TCP, Namespace, Pod
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.tenants.tenant import Tenant
from tests.unit.models.network.test_overruled import ANYWHERE, admin, custom, rules_of
from tests.unit.network_worlds import NODE1, NODE2, written

PASSED, FAILED, INCONCLUSIVE = Verdict.PASSED, Verdict.FAILED, Verdict.INCONCLUSIVE
TENANTS = ("acme", "globex")
SPACES = {
    name: Namespace(name, {"kubernetes.io/metadata.name": name}) for name in (*TENANTS, "outside")
}
PROBES = {
    name: [Pod(f"p{n}", space, f"10.244.{n}.{number}", node=f"n{n}") for n in (1, 2)]
    for number, (name, space) in enumerate(SPACES.items(), 1)
}
CILIUM = [custom("CiliumNetworkPolicy.cilium.io", name) for name in TENANTS]
OWN: Object = {"podSelector": {}}
CHECKS = (
    network.cross_tenant,
    network.into_tenants,
    network.every_node,
    network.out_of_tenants,
    network.whole_table,
)


def isolated(*peers: Object) -> list[Object]:
    spec = {
        "podSelector": {},
        "ingress": [{"from": [OWN, *peers]}],
        "egress": [{"to": [OWN, *peers]}],
    }
    return [written(spec, name) for name in TENANTS]


def within_namespaces(cell: Cell) -> bool:
    return isinstance(cell.target, Pod) and cell.source.namespace == cell.target.namespace


def everywhere(_: Cell) -> bool:
    return True


def surveyed(
    rules: Rules, arrives: Callable[[Cell], bool], lifted: Callable[[Cell], bool] = everywhere
) -> Survey:
    """Two tenants and an outsider on two nodes, with the packets that arrive with and without NetworkPolicies."""
    pods = [pod for probes in PROBES.values() for pod in probes]
    matrix = [
        c
        for c in cells(pods, [Listener(pod, ((TCP, 8080),)) for pod in pods])
        if not c.source.same(c.target)
    ]

    def measured(through: Callable[[Cell], bool]) -> dict[Cell, ProbeResult]:
        return {
            cell: ProbeResult(
                ConnectionOutcome.OPEN if through(cell) else ConnectionOutcome.BLOCKED
            )
            for cell in matrix
        }

    control = Table(Rules([], rules.admin).promises(matrix, []), measured(lifted))
    table = Table(
        rules.promises(matrix, []),
        measured(arrives),
        control.seen,
        unliftable=unliftable(rules, control),
    )
    settled = Settled(table, True, 2, 0.0, 1.0, 1.0, [1.0])
    probes: Any = SimpleNamespace(
        nodes=[NODE1, NODE2], pods=PROBES, namespaces=SPACES, host=[], every=pods, sctp=[]
    )
    tenants = [Tenant(None, name, (name,), {}) for name in TENANTS]  # type: ignore[arg-type]
    return Survey(
        probes,
        rules,
        {name: name for name in TENANTS},
        "outside",
        [],
        settled,
        settled,
        tenants=tenants,
    )


def verdicts(survey: Survey, named: str = "") -> list[Verdict]:
    """Those of `CHECKS`. Each check must mention ``named``."""
    results = []
    for check in CHECKS:
        judge = Judge()
        check(judge, survey)
        assert any(named in finding.seen for finding in judge.findings), check
        assert all(finding.code for finding in judge.findings if finding.verdict is FAILED)
        results.append(judge.conclude()[0])
    return results


def test_network_policies_alone_are_judged_as_written() -> None:
    """The control of the other tests: enforced policies pass, and missing or unenforced ones fail."""
    assert verdicts(surveyed(rules_of(*isolated()), within_namespaces)) == [PASSED] * 5
    assert verdicts(surveyed(rules_of(*isolated()), everywhere)) == [FAILED] * 5
    assert verdicts(surveyed(rules_of(), everywhere)) == [FAILED] * 4 + [PASSED]


@pytest.mark.parametrize("lifted", [everywhere, within_namespaces])
def test_dropped_packets_pass_without_a_network_policy(lifted: Callable[[Cell], bool]) -> None:
    """Also if the plugin's policies cannot be lifted. Whether the network follows them cannot be evaluated."""
    survey = surveyed(rules_of(*CILIUM), within_namespaces, lifted)
    assert verdicts(survey, "CiliumNetworkPolicy") == [PASSED] * 4 + [INCONCLUSIVE]


def test_a_dead_server_proves_no_isolation() -> None:
    """A connection that cannot be lifted still needs a control."""
    survey = surveyed(rules_of(*CILIUM), lambda _: False, lambda _: False)
    assert verdicts(survey)[:4] == [INCONCLUSIVE] * 4


def test_packets_that_arrive_fail_whatever_is_written() -> None:
    """If an unevaluated policy may allow them, the nodes are not blamed."""
    assert verdicts(surveyed(rules_of(*CILIUM), everywhere))[:4] == [FAILED] * 4
    survey = surveyed(
        rules_of(*isolated(), custom("ClusterNetworkPolicy.crd.antrea.io")), everywhere
    )
    assert verdicts(survey, "crd.antrea.io") == [FAILED, FAILED, INCONCLUSIVE, FAILED, INCONCLUSIVE]


def test_a_policy_of_the_network_plugin_may_name_a_visitor() -> None:
    """The same packets from a namespace that stands for no visitor fail."""
    survey = surveyed(
        rules_of(*CILIUM), lambda cell: within_namespaces(cell) or cell.source in PROBES["outside"]
    )
    assert verdicts(survey)[1] is FAILED
    visitor: Any = SimpleNamespace(port=8080)
    survey.visitors = {"outside": visitor}
    assert verdicts(survey)[1] is INCONCLUSIVE


def test_a_mesh_does_not_excuse_unenforced_network_policies() -> None:
    """It cannot allow what they deny."""
    mesh = custom("AuthorizationPolicy.security.istio.io", "istio-system")
    assert verdicts(surveyed(rules_of(*isolated(), mesh), everywhere), "istio") == [FAILED] * 5


def test_a_port_that_was_not_probed_is_not_proved_closed() -> None:
    """It fails as written, unless another policy may deny it."""
    ports = [{"ports": [{"port": 5432}]}]
    database = [
        written({"podSelector": {}, "ingress": ports, "egress": ports}, name, "db")
        for name in TENANTS
    ]
    assert verdicts(surveyed(rules_of(*isolated(), *database), within_namespaces))[0] is FAILED
    assert (
        verdicts(surveyed(rules_of(*isolated(), *database, *CILIUM), within_namespaces))[0]
        is INCONCLUSIVE
    )


def test_an_ip_block_that_matches_no_pod_is_not_a_fault_of_the_network() -> None:
    """The rule still opens the tenants to all external addresses."""
    survey = surveyed(rules_of(*isolated({"ipBlock": {"cidr": "0.0.0.0/0"}})), within_namespaces)
    assert verdicts(survey) == [PASSED, FAILED, PASSED, FAILED, PASSED]


def test_an_admin_policy_that_denies_isolates() -> None:
    """No NetworkPolicy is needed, and none can lift it."""
    policies = []
    for name in TENANTS:
        own = {"namespaces": {"matchLabels": SPACES[name].labels}}
        ingress, egress = (
            [{"action": "Allow", key: [own]}, {"action": "Deny", key: [ANYWHERE]}]
            for key in ("from", "to")
        )
        policies.append(admin(name=name, subject=own, ingress=ingress, egress=egress))
    results = verdicts(surveyed(rules_of(*policies), within_namespaces, within_namespaces))
    assert (results[0], results[2], results[4]) == (PASSED, PASSED, PASSED)


def test_an_admin_policy_for_all_namespaces_declares_no_source() -> None:
    """TEN-NET-003 treats it like a NetworkPolicy with an empty namespaceSelector, on a port that has no probe."""
    rule = {"action": "Allow", "from": [ANYWHERE], "ports": [{"portNumber": {"port": 9090}}]}
    assert (
        verdicts(surveyed(rules_of(*isolated(), admin(ingress=[rule])), within_namespaces))[1]
        is FAILED
    )


def test_a_probe_in_an_existing_tenant_names_the_policy_that_may_allow_it() -> None:
    """TEN-NET-016 does not blame the network plugin first."""
    control: Any = SimpleNamespace(tenant=Tenant(None, "globex", ("globex",), {}))  # type: ignore[arg-type]
    target = probed_connections.Target("globex/db", PROBES["globex"][0], 5432, control)
    judge, result = Judge(), ProbeResult(ConnectionOutcome.OPEN)
    connection = probed_connections.ProbedConnection(PROBES["acme"][0], target, result, result)
    probed_connections._judge_connection(judge, rules_of(*isolated(), *CILIUM), connection)
    (finding,) = judge.findings
    assert finding.verdict is FAILED
    assert "CiliumNetworkPolicy" in finding.remedy


def test_a_doubtful_opening_is_named_beside_a_certain_one() -> None:
    """An exception for the certain opening must not hide the other."""
    sources = [{"namespaceSelector": {}}, {"ipBlock": {"cidr": "0.0.0.0/0"}}]
    ingress = [
        {"from": [source], "ports": [{"port": port}]}
        for source, port in zip(sources, (5432, 6379), strict=True)
    ]
    spec = {"podSelector": {}, "ingress": ingress}
    rules = rules_of(*(written(spec, name) for name in TENANTS))
    rules.cilium = True  # an ipBlock may not match pods
    judge = Judge()

    network_policies.judge_neighbours(judge, surveyed(rules, within_namespaces))

    certain, doubtful = judge.findings[:2]
    assert (certain.verdict, certain.code) == (FAILED, "allowed-by-policy:TCP 5432")
    assert doubtful.is_inconclusive
    assert "TCP 6379" in doubtful.seen
