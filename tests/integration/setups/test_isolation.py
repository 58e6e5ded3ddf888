"""Public RBAC subjects and the policies of other systems, on a real API server with their real CRDs."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest
import yaml

if TYPE_CHECKING:
    from pytest_k8sha.results.model import Result
    from tests.integration.setups.helpers.lab import Lab

TENANTS = (
    "client",
    "plain",
    "scraped",
    "cilium",
    "calico",
    "istio",
    "linkerd",
    "cidr",
    "denied",
    "by-label",
)
CLOSED = ("client", "plain", "scraped", "calico")

TENANT = """
{apiVersion: v1, kind: Namespace, metadata: {name: NAME}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: developer, namespace: NAME}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: User, name: NAME-developer}]
"""
DEFAULT_DENY = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny, namespace: NAME}
spec: {podSelector: {}}
"""
POLICIES = """
apiVersion: policy.networking.k8s.io/v1alpha1
kind: AdminNetworkPolicy
metadata: {name: metrics}
spec:
  priority: 1
  subject: {namespaces: {matchLabels: {kubernetes.io/metadata.name: scraped}}}
  ingress:
  - action: Allow
    from: [{pods: {namespaceSelector: {}, podSelector: {matchLabels: {app: prometheus}}}}]
---
apiVersion: policy.networking.k8s.io/v1alpha2
kind: ClusterNetworkPolicy
metadata: {name: denied}
spec:
  tier: Baseline
  priority: 1
  subject: {namespaces: {matchLabels: {kubernetes.io/metadata.name: denied}}}
  ingress: [{action: Deny, from: [{namespaces: {}}]}]
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: own, namespace: cilium}
spec: {endpointSelector: {}, ingress: [{fromEndpoints: [{}]}]}
---
apiVersion: crd.projectcalico.org/v1
kind: NetworkPolicy
metadata: {name: all, namespace: calico}
spec: {order: 1, types: [Ingress], ingress: [{action: Allow}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: own, namespace: istio}
spec: {rules: [{from: [{source: {namespaces: [istio]}}]}]}
---
apiVersion: policy.linkerd.io/v1beta3
kind: Server
metadata: {name: http, namespace: linkerd}
spec: {podSelector: {matchLabels: {}}, port: 8080}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: internet, namespace: cidr}
spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: trusted, namespace: by-label}
spec: {podSelector: {}, ingress: [{from: [{namespaceSelector: {matchLabels: {trusted: "yes"}}}]}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: owner, namespace: client}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: User, name: client-developer}]
"""
ANONYMOUS = """
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: no-login}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: Group, name: "system:unauthenticated"}]
"""


def mapping(lab: Lab, *names: str) -> str:
    tenants = [
        {"name": n, "namespaces": [n], "personas": {"developer": {"user": f"{n}-developer"}}}
        for n in names
    ]
    path = lab.home.work / "tenants.yaml"
    path.write_text(yaml.safe_dump({"tenants": tenants}))
    return f",tenants=existing:{path}"


@pytest.fixture(scope="module")
def tenants(lab: Lab) -> None:
    lab.apply("---".join(TENANT.replace("NAME", name) for name in TENANTS))


@pytest.fixture(scope="module")
def results(lab: Lab, tenants: None) -> dict[str, Result]:
    lab.install_crds("network-policy-api")
    lab.install_crds("cilium", "CiliumNetworkPolicy")
    lab.install_crds("calico", "NetworkPolicy")
    lab.install_crds("istio", "AuthorizationPolicy")
    lab.install_crds("linkerd", "Server")
    lab.apply("---".join([POLICIES, *(DEFAULT_DENY.replace("NAME", name) for name in CLOSED)]))
    return lab.run("TEN-NET-015", "TEN-LIF-002", "TEN-ACC-011", options=mapping(lab, *TENANTS))


@pytest.mark.parametrize(
    ("target", "verdict", "named"),
    [
        ("scraped", "failed", "app=prometheus"),
        ("cilium", "inconclusive", "which of these enforces the policies: Calico, Cilium"),
        ("calico", "inconclusive", "which of these enforces the policies: Calico, Cilium"),
        ("istio", "inconclusive", "AuthorizationPolicy.security.istio.io istio/own"),
        ("linkerd", "inconclusive", "Server.policy.linkerd.io linkerd/http"),
        ("cidr", "inconclusive", "which of these enforces the policies: Calico, Cilium"),
        ("by-label", "inconclusive", "client-developer"),
    ],
)
def test_each_tenant_is_judged_by_its_own_policies(
    results: dict[str, Result], target: str, verdict: str, named: str
) -> None:
    """TEN-NET-015 names the cause for each target."""
    (finding,) = (
        f for f in results["TEN-NET-015"].findings if f.subject.endswith(f"→ tenant {target}")
    )
    assert str(finding.verdict) == verdict
    assert named in finding.seen


def test_other_tenants_keep_their_verdict(lab: Lab, results: dict[str, Result]) -> None:
    """In the check and in `k8sha tenants reach`."""
    command = [
        "tenants",
        "reach",
        "--json",
        "--from=client",
        f"--cluster=x=context:lab{mapping(lab, *TENANTS)}",
    ]
    rows = json.loads(lab.home.run(*command, KUBECONFIG=str(lab.kubeconfig)).stdout)["connections"]
    answers = {row["target"].partition("/")[0]: row["observed"] for row in rows}
    assert {name: answer for name, answer in answers.items() if answer != "not evaluated"} == {
        "plain": "closed",
        "denied": "closed",
        "scraped": "open",
    }
    assert not [
        f
        for f in results["TEN-NET-015"].findings
        if f.subject.endswith(("→ tenant plain", "→ tenant denied"))
    ]


def test_the_policies_of_the_only_plugin_decide(lab: Lab, results: dict[str, Result]) -> None:
    """Without a policy of Calico, Cilium is the enforcer. Its ipBlocks match no pod."""
    lab.cluster.resource("crd.projectcalico.org/v1", "NetworkPolicy").delete("all", "calico")
    result = lab.run("TEN-NET-015", options=mapping(lab, "plain", "cilium", "cidr"))["TEN-NET-015"]
    assert str(result.verdict) == "passed"


def test_default_deny_by_other_policies(results: dict[str, Result]) -> None:
    """An admin policy satisfies TEN-LIF-002, and a policy of Cilium makes it inconclusive."""
    verdicts = {f.subject: str(f.verdict) for f in results["TEN-LIF-002"].findings}
    assert verdicts["cilium: default-deny policy for ingress"] == "inconclusive"
    assert verdicts["cilium: default-deny policy for egress"] == "failed"
    assert verdicts.get("denied: default-deny policy for ingress", "passed") == "passed"
    assert "denied: NetworkPolicy" not in verdicts


def test_default_bindings_pass_and_an_anonymous_admin_fails(
    lab: Lab, results: dict[str, Result]
) -> None:
    """The access reviews and the bindings both name the ClusterRoleBinding."""
    assert str(results["TEN-ACC-011"].verdict) == "passed"
    lab.apply(ANONYMOUS)
    checks = lab.run(
        "TEN-ACC-001", "TEN-ACC-010", "TEN-ACC-011", options=mapping(lab, "plain", "cidr")
    )
    assert len(checks) == 3
    for check, result in checks.items():
        failed = [f"{f.subject} {f.seen}" for f in result.findings if str(f.verdict) == "failed"]
        assert failed, check
        assert all("no-login" in text for text in failed)
