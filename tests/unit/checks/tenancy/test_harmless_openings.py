"""Which open connections between tenants are problems, and which are only suggestions."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.admission import podsecurity_labels
from pytest_k8sha.checks.tenancy.fixes.network import isolate
from pytest_k8sha.checks.tenancy.network_isolation import written_connections
from pytest_k8sha.checks.tenancy.provisioning import lifecycle
from pytest_k8sha.clusters.dependencies.declared import map_of
from pytest_k8sha.clusters.expectations import Expectations
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.verdicts.judge import Judge
from tests.unit.addon_clusters import network_policy, resource
from tests.unit.dependency_sample import deployment, ingress, service
from tests.unit.uncached import uncached

TENANTS = {"shop": ["shop"], "lab": ["lab"], "bank": ["bank", "vault"]}
FROM_SHOP = "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}"
ONE_PORT = "ports: [{port: 10080}]"
NETWORKING = "networking.k8s.io"
GATEWAY = f"gateway.{NETWORKING}"
RBAC = "rbac.authorization.k8s.io"


def pod(path):
    name = path.partition("/")[2]
    spec = {"containers": [{"name": "main"}]}
    return resource("Pod", path, spec, labels={"app": name}) | {"status": {"podIP": "10.1.0.1"}}


def policy(rule, namespace="bank", selector="{matchLabels: {app: api}}"):
    return network_policy(namespace, f"{{podSelector: {selector}, ingress: [{rule}]}}")


def world(*objects, owned=False):
    """Returns a cluster and its tenants. The pods shop/web, lab/job and bank/api run, and none in vault."""
    stored = [*objects, pod("shop/web"), pod("lab/job"), pod("bank/api")]
    for team, namespaces in TENANTS.items():
        for name in namespaces:
            labels = {"kubernetes.io/metadata.name": name, "team": team, "env": "prod"}
            stored.append(resource("Namespace", name, labels=labels))

    def client(_version, kind):
        def listed(namespace="", **_):
            of_kind = [obj for obj in stored if obj["kind"] == kind]
            return [obj for obj in of_kind if namespace in {"", obj["metadata"].get("namespace")}]

        def get(name):
            return next(obj for obj in listed() if obj["metadata"]["name"] == name)

        return SimpleNamespace(list=listed, get=get)

    kinds = [
        Kind(group, "v1", kind, kind.lower(), True, frozenset({"list"}))
        for group, kind in ((NETWORKING, "Ingress"), (GATEWAY, "HTTPRoute"))
    ]
    api = SimpleNamespace(discovery=SimpleNamespace(unavailable={}))
    cluster = uncached(SimpleNamespace(resource=client, kinds=kinds, client=api))
    common = {"expects": Expectations(), "people": list, "promises": {"network"}, "owned": owned}
    tenants = [SimpleNamespace(name=n, namespaces=s, **common) for n, s in TENANTS.items()]
    return cluster, tenants


@pytest.fixture
def findings(monkeypatch):
    """Returns the failed findings of a check about one namespace, without their fixes."""
    monkeypatch.setattr(written_connections, "isolate", lambda *_: None)
    monkeypatch.setattr(lifecycle, "isolate", lambda *_: None)
    monkeypatch.setattr(written_connections, "no_fix_reason", lambda *_: "")
    monkeypatch.setattr(lifecycle, "no_fix_reason", lambda *_: "")

    def run(*objects, check=written_connections.judge_written, namespace="bank", **options):
        judge = Judge()
        check(judge, *world(*objects, **options))
        return [f for f in judge.findings if f.is_failed and f.namespace == namespace]

    return run


def are_suggestions(findings):
    return {finding.suggestion for finding in findings}


@pytest.mark.parametrize(
    ("rule", "is_suggestion"),
    [
        (
            f"{{from: [{{{FROM_SHOP}, podSelector: {{matchLabels: {{app: web}}}}}}], {ONE_PORT}}}",
            True,
        ),
        (f"{{from: [{{namespaceSelector: {{matchLabels: {{team: shop}}}}}}], {ONE_PORT}}}", True),
        (f"{{from: [{{{FROM_SHOP}}}]}}", False),
        (f"{{from: [{{{FROM_SHOP}}}], ports: [{{port: 1, endPort: 9000}}]}}", False),
        (f"{{from: [{{namespaceSelector: {{matchLabels: {{env: prod}}}}}}], {ONE_PORT}}}", False),
        (
            f"{{from: [{{namespaceSelector: {{}}, podSelector: {{matchLabels: {{app: web}}}}}}], {ONE_PORT}}}",
            False,
        ),
        (f"{{from: [{{ipBlock: {{cidr: 10.1.0.0/16}}}}], {ONE_PORT}}}", False),
        (f"{{{ONE_PORT}}}", False),
    ],
)
def test_only_a_rule_for_one_client_and_its_port_is_a_suggestion(findings, rule, is_suggestion):
    assert are_suggestions(findings(policy(rule))) == {is_suggestion}


def with_annotation(obj, key):
    obj["metadata"]["annotations"] = {key: "x"}
    return obj


def http_route(parent):
    spec = {"parentRefs": [parent], "rules": [{"backendRefs": [{"name": "api", "port": 80}]}]}
    return resource(f"HTTPRoute.{GATEWAY}", "bank/api", spec)


def only_for_path(route, path):
    route["spec"]["rules"][0]["http"]["paths"][0]["path"] = path
    return route


API = service("bank/api", 80, 90)


@pytest.mark.parametrize(
    ("objects", "is_suggestion"),
    [
        ([service("bank/api", 80, type="NodePort")], True),
        ([service("bank/api", 80, type="LoadBalancer")], True),
        ([API, ingress("bank/api", "bank.example.com", "api")], True),
        ([API, http_route({"name": "edge"})], True),
        ([API], False),
        ([API, only_for_path(ingress("bank/api", "bank.example.com", "api"), "/public")], False),
        ([API, ingress("bank/api", "bank.example.com", "api", 90)], False),
        ([API, with_annotation(ingress("bank/api", "", "api"), "example.com/auth-url")], False),
        ([API, http_route({"kind": "Service", "name": "api"})], False),
        ([service("bank/other", 80, type="NodePort")], False),
        (
            [
                service(
                    "bank/api", 80, type="LoadBalancer", loadBalancerSourceRanges=["10.9.0.0/16"]
                )
            ],
            False,
        ),
    ],
)
def test_a_port_that_is_published_to_everybody_is_a_suggestion(findings, objects, is_suggestion):
    assert are_suggestions(findings(policy(f"{{{ONE_PORT}}}"), *objects)) == {is_suggestion}


@pytest.mark.parametrize("policies", [[], [policy("{ports: [{port: 10080}, {port: 5432}]}")]])
def test_a_published_port_does_not_excuse_the_other_ports(findings, policies):
    published = service("bank/api", 80, type="NodePort")
    assert are_suggestions(findings(published, *policies)) == {False}


def test_each_namespace_of_a_tenant_has_the_finding_for_its_own_rule(findings):
    objects = [
        policy(f"{{{ONE_PORT}}}"),
        policy("{ports: [{port: 5672}]}", "vault"),
        pod("vault/api"),
    ]
    for namespace, other in (("bank", "vault"), ("vault", "bank")):
        [finding] = findings(*objects, namespace=namespace)
        assert f"{namespace}/plain" in finding.remedy
        assert f"{other}/plain" not in finding.remedy


@pytest.mark.parametrize("owned", [False, True])
def test_an_empty_namespace_is_a_problem_only_if_it_stands_for_a_template(findings, owned):
    open_pods = findings(policy(""), namespace="vault", owned=owned)
    assert are_suggestions(open_pods) == {not owned}


@pytest.mark.parametrize(
    ("objects", "is_suggestion"),
    [([], False), ([policy("")], True), ([policy(""), pod("bank/worker")], False)],
)
def test_a_missing_default_deny_is_a_problem_if_a_pod_has_no_policy(
    findings, objects, is_suggestion
):
    missing = findings(*objects, check=lifecycle.judge_complete)
    for_ingress = [finding for finding in missing if finding.code == "no-default-deny:Ingress"]
    assert are_suggestions(for_ingress) == {is_suggestion}


@pytest.mark.parametrize(("resources", "has_fix"), [(["pods"], True), (["endpoints"], False)])
def test_no_patch_cuts_off_a_scraper_of_another_tenant(resources, has_fix, monkeypatch):
    rule = {"apiGroups": [""], "verbs": ["list"], "resources": resources}
    role = resource(f"ClusterRole.{RBAC}", "discover") | {"rules": [rule]}
    binding = resource(f"ClusterRoleBinding.{RBAC}", "discover") | {
        "roleRef": {"kind": "ClusterRole", "name": "discover"},
        "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": "lab"}],
    }
    no_calls = SimpleNamespace(edges=(), gap_text="")
    monkeypatch.setattr(
        "pytest_k8sha.checks.tenancy.fixes.network.declared_map", lambda _: no_calls
    )

    cluster, tenants = world(role, binding, deployment("bank/api"))
    assert bool(isolate(cluster, tenants, tenants[-1])) is has_fix


@pytest.mark.parametrize(
    ("level", "is_privileged", "user", "is_suggestion"),
    [
        ("privileged", True, "", True),
        ("privileged", True, "ann", False),
        ("privileged", False, "", False),
        ("", True, "", False),
    ],
)
def test_a_privileged_namespace_is_a_suggestion_only_for_a_node_agent(
    monkeypatch, level, is_privileged, user, is_suggestion
):
    container = {"name": "main", "securityContext": {"privileged": is_privileged}}
    templates = {"DaemonSet logs": {"metadata": {}, "spec": {"containers": [container]}}}
    subjects = {user or "system:serviceaccount:bank:logs": []}
    rbac = SimpleNamespace(bound_in=lambda _: subjects)
    monkeypatch.setattr(podsecurity_labels.pod_specs, "read", lambda *_: templates)
    monkeypatch.setattr(podsecurity_labels.RbacRules, "of_cluster", lambda _: rbac)

    labels = {"pod-security.kubernetes.io/enforce": level}
    assert bool(podsecurity_labels._privileged_agent(None, "bank", labels)) == is_suggestion


@pytest.mark.parametrize("check", [lifecycle.judge_complete, written_connections.judge_written])
def test_a_missing_patch_names_the_load_balancer_and_the_known_calls(check, monkeypatch):
    objects = [
        service("shop/public", 80, type="LoadBalancer"),
        service("shop/cart", 80),
        deployment("shop/web", {"CART_ADDR": "cart:80"}),
    ]
    calls = map_of(objects)
    monkeypatch.setattr("pytest_k8sha.checks.tenancy.fixes.network.declared_map", lambda _: calls)

    judge = Judge()
    check(judge, *world(*objects))

    explained = [finding for finding in judge.findings if finding.no_fix_reason]
    assert {(finding.namespace, finding.fix) for finding in explained} == {("shop", None)}
    assert "Service shop/public" in explained[0].no_fix_reason
    assert "shop/web → shop/cart" in explained[0].no_fix_reason
