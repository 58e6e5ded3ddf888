"""The evaluation of Calico's policies, and the linter's rules for them, against real packets."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core import clock
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.lint.for_systems.network_addons import INVALID_POLICY, ClusterScope
from pytest_k8sha.systems.calico import SYSTEM, checks, policy_rules
from tests import detection
from tests.kind import kind_clusters, plugin_rig
from tests.kind.add_ons import calico_policies, calico_rig, policy_packets
from tests.kind.add_ons.policy_packets import TIMEOUT, agreement
from tests.kind.kind_clusters import Images

SEEDS = 30

ALLOW, DENY, PASS = (f"{{action: {action}}}" for action in ("Allow", "Deny", "Pass"))
BANK, TIER = "NetworkPolicy $bank/case", "Tier early order: 100"
PORT = "protocol: TCP, destination: {ports: [8080]}"
OPEN = "Kubernetes $bank/open podSelector: {}, ingress: [{ports: [{port: 8081}]}]"
SERVICE = "Service $bank/db selector: {app: db}, ports: [{port: 80, targetPort: 8080}]"
PODS, SOME_IPV6 = "10.244.0.0/16", "'fd00::/8'"
ADMIN = (
    "ClusterNetworkPolicy admin priority: 10, subject: {namespaces: {matchLabels: {team: bank}}}, "
    "ingress: [{from: [{namespaces: {matchLabels: {team: shop}}}], action: %s}], tier: %s"
)


def allow(fields: str) -> str:
    return f"{BANK} ingress: [{{action: Allow, {fields}}}]"


CASES = {
    "tiers and order": [
        f"{BANK} order: 999, ingress: [{DENY}]; {OPEN}",
        f"{BANK} order: 1001, ingress: [{DENY}]; {OPEN}",
        f"{BANK} order: 1, ingress: [{{action: Pass, {PORT}}}]; {OPEN}",
        f"{BANK} ingress: [{DENY}]; NetworkPolicy $bank/before ingress: [{{action: Allow, {PORT}}}]",
        f"{TIER}; {BANK} tier: early, selector: app == 'db', ingress: []; {OPEN}",
        f"{TIER}; {BANK} tier: early, ingress: [{PASS}, {DENY}]; {OPEN}",
        f"{TIER}, defaultAction: Pass; {BANK} tier: early, ingress: [{{action: Allow, {PORT}}}]; {OPEN}",
        f"{TIER}; NetworkPolicy $bank/early.case ingress: [{DENY}]; {OPEN}",
        f"Tier last defaultAction: Deny; {BANK} tier: last, selector: app == 'db', ingress: [{DENY}]; {OPEN}",
        f"{BANK} order: 1, ingress: [{ALLOW}]; {ADMIN % ('Deny', 'Admin')}",
        f"{BANK} ingress: [{DENY}]; {ADMIN % ('Accept', 'Admin')}",
        f"{BANK} ingress: [{PASS}]; {ADMIN % ('Deny', 'Baseline')}",
        f"NetworkPolicy $bank/knp.default.case ingress: [{ALLOW}]; {OPEN}",
    ],
    "selectors": [
        allow("source: {selector: all()}"),
        allow("source: {notSelector: app == 'web'}"),
        allow("source: {namespaceSelector: all(), notSelector: app == 'web'}"),
        allow("source: {namespaceSelector: global()}"),
        allow(
            "source: {namespaceSelector: \"!has(team) || kubernetes.io/metadata.name == '$shop'\"}"
        ),
        allow("source: {selector: projectcalico.org/namespace == '$shop'}"),
        allow("source: {serviceAccounts: {names: [web, db], selector: role != 'db'}}"),
        allow(
            "source: {namespaceSelector: all(), serviceAccounts: {selector: projectcalico.org/name == 'web'}}"
        ),
        f"{BANK} serviceAccountSelector: role == 'db' || role == 'api', ingress: []",
        "GlobalNetworkPolicy case ingress: [{action: Allow, source: {selector: app == 'web'}}]",
        "GlobalNetworkPolicy case selector: pcns.team == 'shop', egress: [{action: Allow, source: {selector: has(x)}}]",
        f"GlobalNetworkPolicy case preDNAT: true, applyOnForward: true, ingress: [{DENY}]",
        f"GlobalNetworkPolicy case doNotTrack: true, applyOnForward: true, ingress: [{DENY}]",
    ],
    "addresses and Services": [
        f"GlobalNetworkSet all nets: [{PODS}]; " + allow("source: {selector: has(set)}"),
        f"GlobalNetworkSet all nets: [{PODS}]; "
        + allow("source: {namespaceSelector: global(), selector: has(set)}"),
        f"NetworkSet $bank/all nets: [{PODS}]; " + allow("source: {selector: all()}"),
        f"NetworkSet $bank/all nets: [{PODS}]; "
        + allow("source: {namespaceSelector: team == 'bank'}"),
        "NetworkSet $bank/all nets: [0.0.0.0/0]; " + allow("source: {notSelector: has(app)}"),
        allow(f"source: {{nets: [{PODS}, {SOME_IPV6}]}}"),
        allow(f"source: {{notNets: [10.96.0.0/16, {SOME_IPV6}]}}"),
        f"{BANK} ingress: [{{action: Deny, source: {{notNets: [{SOME_IPV6}]}}}}, {ALLOW}]",
        f"{BANK} ingress: [{{action: Deny, ipVersion: 6}}, {{action: Allow, ipVersion: 4, {PORT}}}]",
        f"{SERVICE}; " + allow("source: {services: {name: db, namespace: $bank}}"),
        f"{SERVICE}; {BANK} egress: [{{action: Allow, destination: {{services: {{name: db, namespace: $bank}}}}}}]",
    ],
    "ports and protocols": [
        allow("protocol: tcp, destination: {ports: ['8081:9000']}"),
        allow("protocol: 6, destination: {notPorts: [p-tcp-8081]}"),
        allow("destination: {ports: [p-tcp-8081]}"),
        allow("notProtocol: TCP"),
        allow("protocol: ICMP, icmp: {type: 8}"),
        allow("protocol: UDPLite"),
        allow("http: {methods: [PUT]}"),
        f"{BANK} types: [Egress], ingress: [{DENY}], egress: [{{action: Allow, {PORT}}}]",
    ],
    "staged policies": [
        f"StagedNetworkPolicy $bank/case ingress: [{DENY}]",
        f"{TIER}; StagedGlobalNetworkPolicy case tier: early, ingress: [{ALLOW}]; {allow(PORT)}",
        f"StagedKubernetesNetworkPolicy $bank/case podSelector: {{}}, policyTypes: [Ingress], ingress: [{{}}]; {OPEN}",
    ],
}

NOT_EVALUATED = [
    f"{BANK} types: null, ingress: [{ALLOW}]",
    f"{BANK} tier: kube-admin, order: 1, ingress: [{{action: Allow, {PORT}}}]; {ADMIN % ('Deny', 'Admin')}",
    f"{BANK} tier: missing, ingress: [{DENY}]",
    allow("protocol: TCP, source: {ports: ['1024:65535']}"),
]
"""Policies that the agents enforce, with a part that the evaluator does not decide."""

IGNORED = [
    allow("destination: {ports: [8080]}"),
    allow("protocol: ICMP, destination: {ports: [8080]}"),
    allow("source: {selector: app = 'web'}"),
    allow("protocol: TCP, destination: {ports: ['8080-8081']}"),
    allow("protocol: HTTP"),
    allow("protocol: 0"),
    allow("notProtocol: ANY"),
    allow("protocol: TCP, destination: {ports: ['0:1024']}"),
]
"""The CRD accepts these, and the agents ignore the whole policy."""


@pytest.fixture(scope="module")
def testbed(
    calico_name: str, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[policy_packets.Testbed]:
    with kind_clusters.fleet(
        tmp_path_factory.mktemp("run"), plugin_rig.order(calico_name, images)
    ) as fleet:
        plugin_rig.await_ready(fleet["east"], *calico_rig.SELECTORS)
        with policy_packets.testbed(fleet["east"]) as result:
            idle = calico_policies.parse(
                "GlobalNetworkPolicy idle selector: has(x), ingress: []", result.namespaces
            )
            with result.applied(idle):  # without a policy of Calico, its evaluator is not used
                yield result


def is_invalid(testbed: policy_packets.Testbed, text: str) -> bool:
    scope, objects = (
        ClusterScope(testbed.cluster, ()),
        calico_policies.parse(text, testbed.namespaces),
    )
    policies = [obj for obj in objects if obj["apiVersion"] == calico_policies.CALICO]
    policies = [obj for obj in policies if obj["kind"] in policy_rules.KINDS]
    return any(
        mistake.rule == INVALID_POLICY.id
        for obj in policies
        for mistake in policy_rules.policy_mistakes(obj, scope)
    )


def await_closed(testbed: policy_packets.Testbed, count: int) -> None:
    """A late answer looks like a denial, so one round of packets does not prove that a connection is closed."""
    goal = f"exactly {count} connections are closed"
    eventually(lambda: [*testbed.send().values()].count(False) == count, what=goal, timeout=TIMEOUT)


@pytest.mark.parametrize("title", CASES)
def test_chosen_policies(testbed: policy_packets.Testbed, title: str) -> None:
    totals = agreement(
        testbed, title, (calico_policies.parse(text, testbed.namespaces) for text in CASES[title])
    )
    assert totals["undecided"] == 0
    assert [text for text in CASES[title] if is_invalid(testbed, text)] == []


def test_seeded_policies(testbed: policy_packets.Testbed) -> None:
    addresses = [pod["status"]["podIP"] for pod in testbed.pods.values()]
    cases = (calico_policies.generate(seed, testbed.namespaces, addresses) for seed in range(SEEDS))
    totals = agreement(testbed, f"{SEEDS} seeds", cases)
    assert totals["undecided"] == 0
    assert min(totals["open"], totals["closed"]) > totals.total() / 4


def test_a_service_without_a_namespace_matches_nothing(testbed: policy_packets.Testbed) -> None:
    """The remedy of TEN-CAL-001, to add the namespace, makes the denial work."""
    for namespace, expected, closed in (
        ("", ["service-without-namespace"], 0),
        (", namespace: $bank", [], 2),
    ):
        deny = f"{{action: Deny, destination: {{services: {{name: db{namespace}}}}}}}"
        objects = calico_policies.parse(
            f"{SERVICE}; {BANK} egress: [{deny}, {ALLOW}]", testbed.namespaces
        )
        with testbed.applied(objects):
            totals = agreement(testbed, deny, [[]])
            await_closed(testbed, closed)
            testbed.cluster.snapshot.forget()
            checks.check_policies(testbed.cluster, judge := Judge())
        assert (totals["undecided"] > 0, detection.codes(judge)) == (not closed, expected)


def test_what_is_not_evaluated_is_undecided(testbed: policy_packets.Testbed) -> None:
    for text in NOT_EVALUATED:
        assert (
            agreement(testbed, text, [calico_policies.parse(text, testbed.namespaces)])["undecided"]
            > 0
        )


@pytest.mark.parametrize("text", IGNORED)
def test_a_policy_that_the_agents_ignore_is_reported_and_isolates_nothing(
    testbed: policy_packets.Testbed, text: str
) -> None:
    """A valid policy for the shop is created afterwards, so its effect shows that the agents have read both."""
    ignored, control = calico_policies.parse(
        f"{text}; NetworkPolicy $shop/control ingress: []", testbed.namespaces
    )
    with testbed.applied([ignored]):
        outcomes = testbed.compare([control])
        await_closed(testbed, 0)
    print(f"evaluator against packets, {text}: {dict(Counter(outcomes.values()))}")  # noqa: T201 - the figures
    assert {(key[1][:4], outcome) for key, outcome in outcomes.items()} == {
        ("shop", "closed"),
        ("bank", "undecided"),
    }
    assert is_invalid(testbed, text)


def test_a_malformed_port_keeps_other_policies_from_taking_effect(
    testbed: policy_packets.Testbed,
) -> None:
    """Typha cannot decode the list of policies, until the port is corrected."""
    mutant = mutants.of_system(SYSTEM)["network-addons/calico-malformed-port"]
    text = f"{BANK} ingress: []; NetworkPolicy $shop/other ingress: []"
    policy, other = calico_policies.parse(text, testbed.namespaces)
    (malformed,) = mutant.changed([policy])
    with testbed.applied([malformed, other]):
        clock.pause(TIMEOUT)
        await_closed(testbed, 0)
        testbed.cluster.snapshot.forget()
        checks.check_policies(testbed.cluster, judge := Judge())
        detection.assert_detected(mutant, {"TEN-CAL-001": judge})
        correction = {
            "spec": {
                "ingress": [{"action": "Allow", "protocol": "TCP", "destination": {"ports": [443]}}]
            }
        }
        testbed.cluster.resource(calico_policies.CALICO, "NetworkPolicy").patch(
            "case", correction, testbed.namespaces[1]
        )
        eventually(
            lambda: not any(testbed.send().values()), what="both policies take effect", timeout=120
        )
