"""The linter warns of what does not follow a workload when Karmada moves it."""

from __future__ import annotations

import pytest
import yaml

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from tests.unit.addon_clusters import resource

WORKLOAD = resource(
    "Deployment.apps",
    "chat/api",
    """
    selector: {matchLabels: {app: api}}
    template: {metadata: {labels: {app: api}}, spec: {containers: [{name: api, image: "api:1"}]}}
    """,
)
SERVICE = resource("Service", "chat/api", "{selector: {app: api}, ports: [{port: 80}]}")
INGRESS = resource(
    "Ingress.networking.k8s.io",
    "chat/api",
    "defaultBackend: {service: {name: api, port: {number: 80}}}",
)
FIREWALL = resource("NetworkPolicy.networking.k8s.io", "chat/api", "podSelector: {}")

EAST = {"clusterAffinity": {"clusterNames": ["east"]}}
BOTH = {"clusterAffinity": {"clusterNames": ["east", "west"]}}
ONE_OF_BOTH = {**BOTH, "spreadConstraints": [{"minGroups": 1, "maxGroups": 1}]}
IN_ORDER = {
    "clusterAffinities": [
        {"affinityName": name, "clusterNames": [name]} for name in ("east", "west")
    ]
}
APPLICATION = {"application": {"decisionConditions": {"tolerationSeconds": 60}}}
CLUSTER = {"cluster": {"purgeMode": "Gracefully"}}


def policy(name, placement, *objects, **spec):
    selectors = [{"apiVersion": o["apiVersion"], "kind": o["kind"], "name": "api"} for o in objects]
    spec |= {"propagateDeps": True, "resourceSelectors": selectors, "placement": placement}
    return {
        **resource("PropagationPolicy", f"chat/{name}", spec),
        "apiVersion": "policy.karmada.io/v1alpha1",
    }


@pytest.fixture
def warns(tmp_path):
    def run(*objects):
        path = tmp_path / "input.yaml"
        path.write_text(yaml.safe_dump_all(objects))
        return any(finding.code == "left-behind" for finding in lint(files.read([path])).findings)

    return run


@pytest.mark.parametrize("manifests", [(WORKLOAD, SERVICE), ()])
@pytest.mark.parametrize(
    ("placement", "failover", "stays"),
    [
        (IN_ORDER, APPLICATION, True),
        (ONE_OF_BOTH, APPLICATION, True),
        (BOTH, APPLICATION, False),
        (IN_ORDER, CLUSTER, False),
    ],
)
def test_a_service_in_the_policy_of_its_workload(warns, manifests, placement, failover, stays):
    shared = policy("api", placement, WORKLOAD, SERVICE, failover=failover)

    assert warns(shared, *manifests) is stays


@pytest.mark.parametrize("companion", [SERVICE, INGRESS, FIREWALL])
@pytest.mark.parametrize(("placement", "stays"), [(EAST, True), (IN_ORDER, True), (BOTH, False)])
def test_an_object_with_a_policy_of_its_own(warns, companion, placement, stays):
    moving = policy("api", IN_ORDER, WORKLOAD, failover=APPLICATION)
    own = policy("own", placement, companion)

    assert warns(moving, own, WORKLOAD, SERVICE, INGRESS, FIREWALL) is stays


def test_the_policy_with_the_higher_priority_places_the_service(warns):
    shared = policy("api", IN_ORDER, WORKLOAD, SERVICE, failover=APPLICATION)

    assert not warns(shared, policy("own", BOTH, SERVICE, priority=1), WORKLOAD, SERVICE)


def test_the_service_of_other_pods_need_not_follow(warns):
    other = resource("Service", "chat/api", "{selector: {app: other}, ports: [{port: 80}]}")

    assert not warns(
        policy("api", IN_ORDER, WORKLOAD, other, failover=APPLICATION), WORKLOAD, other
    )
