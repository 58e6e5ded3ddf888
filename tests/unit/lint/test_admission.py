"""Objects that do not fit the others of their namespace: rejected pods, policy ports, selectors and backends.
tests/integration/rules/test_validation.py asks a real API server about the pods."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files

VERSIONS = {
    "Deployment": "apps/v1",
    "NetworkPolicy": "networking.k8s.io/v1",
    "PodDisruptionBudget": "policy/v1",
}
APP = {"app": "web"}


def obj(kind, namespace="shop", **spec):
    metadata = {"name": "web"} | ({"namespace": namespace} if namespace else {})
    return {
        "apiVersion": VERSIONS.get(kind, "v1"),
        "kind": kind,
        "metadata": metadata,
        "spec": spec,
    }


def web(namespace="shop", replicas=2, **container):
    ports = [{"name": "http", "containerPort": 8080}]
    pod = {"containers": [{"name": "web", "image": "web:1", "ports": ports, **container}]}
    template = {"metadata": {"labels": APP}, "spec": pod}
    return obj(
        "Deployment", namespace, replicas=replicas, selector={"matchLabels": APP}, template=template
    )


def requesting(memory):
    return web(resources={"requests": {"memory": memory}})


def limits(**item):
    return obj(
        "LimitRange",
        limits=[{"type": "Container"} | {key: {"memory": value} for key, value in item.items()}],
    )


def enforcing(level):
    labels = {"pod-security.kubernetes.io/enforce": level, "team": "shop"}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": labels}}


def service(namespace="shop", target="http"):
    return obj("Service", namespace, selector=APP, ports=[{"port": 80, "targetPort": target}])


def found(prefix, *folders):
    texts = [
        files.Text(f"{i}/a.yaml", "\n---\n".join(map(json.dumps, each)))
        for i, each in enumerate(folders)
    ]
    return [
        f"{f.severity} {f.code}"
        for f in linter.lint(files.Texts(texts)).findings
        if f.code.startswith(prefix)
    ]


QUOTA = obj("ResourceQuota", hard={"limits.memory": "1Gi"})
MUTATOR = {
    "apiVersion": "admissionregistration.k8s.io/v1",
    "kind": "MutatingAdmissionPolicy",
    "metadata": {"name": "defaults"},
    "spec": {"matchConstraints": {"resourceRules": [{"resources": ["pods"]}]}},
}


@pytest.mark.parametrize(
    ("expected", "objects"),
    [
        ("error rejected-by:ResourceQuota/web", [QUOTA, web()]),
        ("error rejected-by:ResourceQuota/web", [QUOTA, limits(default="2Gi"), web()]),
        ("warning rejected-by:ResourceQuota/web", [QUOTA, web(), MUTATOR]),
        ("error rejected-by:LimitRange/web", [limits(default="1Gi"), requesting("2Gi")]),
        ("error rejected-by:LimitRange/web", [limits(min="1Gi"), requesting("1Mi")]),
        ("error rejected-by:Namespace/shop", [enforcing("restricted"), web()]),
        ("", [enforcing("baseline"), web()]),
        ("", [enforcing("${LEVEL}"), web()]),
        ("", [QUOTA, limits(max="1Gi"), web()]),
        ("", [QUOTA, web("bank")]),
        ("", [QUOTA, web(replicas=0)]),
        ("", [limits(default="1Gi"), requesting("${MEMORY}")]),
        ("", [limits(default="1Gi"), requesting("much")]),
    ],
)
def test_a_pod_that_its_namespace_rejects(expected, objects):
    assert found("rejected-by", objects) == [expected] * bool(expected)


def test_folders_without_a_namespace_may_go_to_different_ones():
    quota = obj("ResourceQuota", "", **QUOTA["spec"])
    assert found("rejected-by", [quota], [web("")]) == ["warning rejected-by:ResourceQuota/web"]


def ingress(*ports, **more):
    rule = {"ports": [{"port": port, **more} for port in ports]}
    return obj("NetworkPolicy", podSelector={"matchLabels": APP}, ingress=[rule])


def egress(namespace, *peers):
    return obj(
        "NetworkPolicy", namespace, podSelector={}, egress=[{"to": peers, "ports": [{"port": 80}]}]
    )


PEER = {"podSelector": {"matchLabels": APP}}


@pytest.mark.parametrize(
    ("is_wrong", "policy"),
    [
        (True, ingress(80)),
        (True, egress("shop", PEER)),
        (
            True,
            egress(
                "bank",
                {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}},
            ),
        ),
        (True, egress("bank", PEER | {"namespaceSelector": {"matchLabels": {"team": "shop"}}})),
        (False, ingress(8080)),
        (False, ingress(80, "http")),
        (False, ingress(80, protocol="UDP")),
        (False, ingress(80, endPort=9000)),
        (False, egress("bank", PEER)),
        (False, egress("shop")),
        (False, egress("shop", {"namespaceSelector": {}})),
        (False, egress("shop", PEER, {"ipBlock": {"cidr": "192.0.2.0/24"}})),
    ],
)
def test_a_policy_with_the_port_of_the_service(is_wrong, policy):
    objects = [enforcing("baseline"), web(), service(), policy]
    assert found("service-port", objects) == ["warning service-port:80"] * is_wrong


def test_a_port_that_the_pods_have_too():
    ports = [{"containerPort": 80}, {"containerPort": 8080}]
    assert found("service-port", [web(ports=ports), service(target=8080), ingress(80)]) == []


@pytest.mark.parametrize(
    ("is_wrong", "objects"),
    [
        (True, [web(), service("bank")]),
        (
            True,
            [
                web(),
                obj("PodDisruptionBudget", "bank", maxUnavailable=1, selector={"matchLabels": APP}),
            ],
        ),
        (False, [web(), service(), service("bank")]),
        (False, [web(""), service("bank")]),
    ],
)
def test_a_selector_for_the_pods_of_another_namespace(is_wrong, objects):
    assert found("selects-no-pod", objects) == ["warning selects-no-pod"] * is_wrong


def test_replicas_in_a_variable_are_not_checked():
    assert found(("not-rendered", "rejected-by"), [QUOTA, web(replicas="${REPLICAS}")]) == [
        "error not-rendered"
    ]


@pytest.mark.parametrize("version", ["extensions/v1beta1", "networking.k8s.io/v1beta1"])
@pytest.mark.parametrize(
    ("name", "port", "is_wrong"), [("web", 80, False), ("wbe", 80, True), ("web", "tls", True)]
)
def test_an_ingress_of_a_removed_version_is_still_checked(version, name, port, is_wrong):
    paths = [{"path": "/", "backend": {"serviceName": name, "servicePort": port}}]
    old = obj(
        "Ingress",
        backend={"serviceName": "web", "servicePort": 80},
        rules=[{"http": {"paths": paths}}],
    )
    text = "\n---\n".join(map(json.dumps, [old | {"apiVersion": version}, service()]))
    rules = {
        finding.rule.id
        for finding in linter.lint(files.Texts([files.Text("a.yaml", text)])).findings
    }
    assert rules == {"LNT-004", *["AVL-SEL-002"] * is_wrong}


def test_a_default_limit_applies_below_a_pod_level_limit():
    java = web(command=["java", "-Xmx2g"])
    java["spec"]["template"]["spec"]["resources"] = {"limits": {"memory": "4Gi"}}

    assert not found("memory-above-limit", [java])
    assert found("memory-above-limit", [java, limits(default="1Gi")])


@pytest.mark.parametrize(
    ("overhead", "expected"),
    [("600Mi", ["error rejected-by:ResourceQuota/web"]), ("512Mi", []), ("${OVERHEAD}", [])],
)
def test_a_quota_counts_the_overhead_of_the_runtime_class(overhead, expected):
    """The container alone takes half of the quota."""
    runtime_class = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "sandbox"},
        "handler": "kata",
        "overhead": {"podFixed": {"memory": overhead}},
    }
    deployment = web(resources={"limits": {"memory": "512Mi"}})
    deployment["spec"]["template"]["spec"]["runtimeClassName"] = "sandbox"

    assert found("rejected-by", [QUOTA, runtime_class, deployment]) == expected
