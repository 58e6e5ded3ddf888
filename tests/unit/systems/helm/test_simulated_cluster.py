"""Which nodes and placeholder CRDs a release gets, and how its webhooks are disabled."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pytest_k8sha.charts import placeholders
from pytest_k8sha.clusters.providers.local.nodes import manifest
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.systems.helm.releases import node_pools, simulation
from tests.unit.charts.test_release_rules import obj, rendering


def labels_for(key, *requirements):
    """Returns the values that the added nodes have for a label."""
    expressions = [
        {"key": key, "operator": operator, "values": values} for operator, *values in requirements
    ]
    spec = node_affinity.requiring({"nodeSelectorTerms": [{"matchExpressions": expressions}]})
    originals = [manifest(index, LocalOptions(), "1.34.0") for index in range(2)]
    return [
        node["metadata"]["labels"].get(key) for node in node_pools.nodes_for(spec, originals, 2)
    ]


@pytest.mark.parametrize(
    ("key", "requirements", "expected"),
    [
        ("topology.kubernetes.io/zone", [("In", "a", "b")], ["a", "b"]),
        ("pool", [("In", "a", "b"), ("NotIn", "a")], ["b", "b"]),
        ("pool", [("Exists",)], ["simulated", "simulated"]),
        ("cores", [("Gt", "4"), ("Lt", "6")], ["5", "5"]),
        ("kubernetes.io/arch", [("DoesNotExist",)], [None, None]),
        ("kubernetes.io/hostname", [("In", "big")], ["big"]),
        ("pool", [("In", "a"), ("NotIn", "a")], []),
    ],
)
def test_added_nodes_meet_the_affinity_unless_it_is_impossible(key, requirements, expected):
    assert labels_for(key, *requirements) == expected


@pytest.mark.parametrize(
    ("api_version", "kind", "count"),
    [
        ("networking.k8.io/v1", "Ingress", 0),
        ("rbac.k8s.io/v1", "Role", 0),
        ("Example.org/v1", "Scrape", 0),
        ("projectcalico.org/v3", "NetworkPolicy", 1),
        ("gateway.networking.k8s.io/v1", "HTTPRoute", 1),
    ],
)
def test_a_misspelt_group_gets_no_placeholder(api_version, kind, count):
    assert len(placeholders.definitions_for(rendering(obj(api_version, kind, "a")), [])) == count


@pytest.mark.parametrize(
    ("required", "further"),
    [("exampel.org/v1", set()), ("certs.test/v1/Issuer", {"Issuer.certs.test"})],
)
def test_a_required_api_gets_a_placeholder_unless_it_is_misspelt(required, further):
    rendered = replace(rendering(obj("example.org/v1", "Scrape", "a")), added_apis=(required,))
    definitions = placeholders.definitions_for(rendered, [])
    assert set(map(placeholders.defined_kind, definitions)) == {"Scrape.example.org", *further}


@pytest.mark.parametrize("labels", [{}, {"k8sha.dev/no-server": ""}])
def test_a_webhook_is_disabled_with_only_a_selector(labels):
    """Kubernetes 1.25 has no matchConditions."""
    webhook = {"name": "a"}
    simulation.disconnect("MutatingWebhookConfiguration", {"webhooks": [webhook]}, {})

    assert webhook.keys() == {"name", "objectSelector"}
    assert not selects(webhook["objectSelector"], labels)
