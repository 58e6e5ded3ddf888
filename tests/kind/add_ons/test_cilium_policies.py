"""The evaluation of Cilium's policies against real packets, and the linter's rules against the real operator."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.lint.for_systems.network_addons import INVALID_POLICY, ClusterScope
from pytest_k8sha.systems.cilium import policy_rules
from tests.kind import kind_clusters, plugin_rig
from tests.kind.add_ons import cilium_policies, cilium_rig, policy_packets
from tests.kind.add_ons.cilium_policies import NAMESPACE
from tests.kind.add_ons.policy_packets import IGNORED, agreement
from tests.kind.kind_clusters import Images

SEEDS = 20

UNUSUAL = [
    "ingress: [{}], endpointSelector: {matchLabels: {$NAMESPACE: $shop}}",
    "ingress: [{}], endpointSelector: {matchLabels: {io.kubernetes.pod.namespace: $shop}}",
    "ingress: [{}], endpointSelector: {matchLabels: {$IGNORED: db}}",
    "ingress: [{fromEndpoints: [{matchExpressions: [{key: $IGNORED, operator: NotIn, values: [web]}]}]}]",
    "ingress: [{fromEndpoints: [{matchExpressions: [{key: 'reserved:host', operator: DoesNotExist}]}]}]",
    "ingress: [{fromEndpoints: [{matchExpressions: [{key: 'reserved:init', operator: DoesNotExist}]}]}]",
    "ingress: [{fromEndpoints: [{matchLabels: {'any:io.kubernetes.pod.namespace': $shop}}]}]",
    "ingress: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name: $shop}}]}]",
    "ingress: [{fromEndpoints: [{matchExpressions: [{key: io.cilium.k8s.policy.cluster, operator: Exists}]}]}]",
    "ingress: [{fromEntities: [none, init, unmanaged, health, kube-apiserver]}]",
    "ingress: [{icmps: [{fields: [{type: 8}]}]}]",
    "ingress: [{toPorts: [{ports: [{port: '0'}]}]}]",
    "ingress: [{fromEntities: [all]}], ingressDeny: [{}]",
    "ingress: [{fromEntities: [all]}], ingressDeny: [{fromCIDRSet: [{cidr: 0.0.0.0/0}]}]",
    "egress: [{toEntities: [all]}], enableDefaultDeny: {ingress: true}",
]
"""Specs of valid policies in the second namespace. ``$shop`` is the first."""

NOT_EVALUATED = [
    "egress: [{toPorts: [{ports: [{port: p-tcp-8081, protocol: TCP}]}]}]",
    "ingress: [{fromEndpoints: [], toPorts: [{ports: [{port: '8080'}]}]}]",
]
"""Valid policies with a part that the evaluator does not decide."""

INVALID = [
    "ingress: []",
    "ingress: [{fromEndpoints: [{}], fromEntities: [host]}]",
    "ingress: [{icmps: [{fields: [{type: 8}]}], toPorts: [{ports: [{port: '8080'}]}]}]",
    "ingress: [{toPorts: [{ports: [{port: '8080', protocol: TCP}], rules: {http: [{method: GET}]}}]}]",
]
"""The CRD accepts these. The last one needs the layer 7 proxy, which is off."""


@pytest.fixture(scope="module")
def testbed(
    cilium_name: str, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Any]:
    with kind_clusters.fleet(
        tmp_path_factory.mktemp("run"), plugin_rig.order(cilium_name, images)
    ) as fleet:
        plugin_rig.await_ready(fleet["east"], *cilium_rig.SELECTORS)
        with policy_packets.testbed(fleet["east"]) as result:
            yield result


def policy_of(text: str, testbed: policy_packets.Testbed) -> Object:
    shop, bank = testbed.namespaces
    for name, value in {"$shop": shop, "$NAMESPACE": f"'{NAMESPACE}'", "$IGNORED": IGNORED}.items():
        text = text.replace(name, value)
    spec = {"endpointSelector": {}, **yaml_io.load(f"{{{text}}}")}
    metadata = {"name": "case", "namespace": bank}
    return {
        "apiVersion": "cilium.io/v2",
        "kind": "CiliumNetworkPolicy",
        "metadata": metadata,
        "spec": spec,
    }


def test_seeded_policies(testbed: policy_packets.Testbed) -> None:
    cases = (cilium_policies.generate(seed, testbed.namespaces) for seed in range(SEEDS))
    totals = agreement(testbed, f"{SEEDS} seeds", cases)
    assert totals["undecided"] == 0
    assert min(totals["open"], totals["closed"]) > totals.total() / 4


def test_unusual_policies(testbed: policy_packets.Testbed) -> None:
    """An invalid policy is undecided, because the agents may still enforce an earlier version of it."""
    assert (
        agreement(testbed, "unusual policies", ([policy_of(text, testbed)] for text in UNUSUAL))[
            "undecided"
        ]
        == 0
    )
    for text in (*NOT_EVALUATED, *INVALID):
        assert agreement(testbed, text, [[policy_of(text, testbed)]])["undecided"] > 0


def test_the_linter_rejects_what_the_operator_rejects(testbed: policy_packets.Testbed) -> None:
    resource = testbed.cluster.resource("cilium.io/v2", "CiliumNetworkPolicy")
    scope, verdicts = ClusterScope(testbed.cluster, (), "cilium-config"), {}
    for text in (*UNUSUAL, *NOT_EVALUATED, *INVALID):
        policy = policy_of(text, testbed)
        with testbed.applied([policy]):
            valid = eventually(
                lambda: condition(resource.get("case", testbed.namespaces[1]), "Valid"), timeout=60
            )
        rules = {mistake.rule for mistake in policy_rules.policy_mistakes(policy, scope)}
        verdicts[text] = valid["status"] == "False", INVALID_POLICY.id in rules
    assert verdicts == dict.fromkeys((*UNUSUAL, *NOT_EVALUATED), (False, False)) | dict.fromkeys(
        INVALID, (True, True)
    )
