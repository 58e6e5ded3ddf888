"""The bundled checks on a twin that a read-only login created, compared with their verdicts on its source."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import LABEL_OWNER, LABEL_RUN, Run, nonce
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from tests.integration.helpers.local_clusters import make, provider_in
from tests.integration.helpers.production import LEAK, SKIP, Production

Results = dict[str, dict[str, Any]]
TENANTS = ("acme", "globex")
POLICIES = ("allowed-registries", "claims", "ingresses", "required-labels", "services")
FLAWS = """
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: neighbours, namespace: globex}
roleRef: {kind: ClusterRole, name: edit}
subjects: [{kind: Group, name: "acme:developers"}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reports, namespace: default}
spec:
  selector: {matchLabels: {app: reports}}
  template:
    metadata: {labels: {app: reports}}
    spec: {containers: [{name: main, image: reports, envFrom: [{secretRef: {name: reports}}]}]}
---
apiVersion: v1
kind: Secret
metadata: {name: reports, namespace: default}
---
apiVersion: v1
kind: Service
metadata: {name: reports, namespace: default}
spec: {selector: {app: reports}, ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: shop}
spec: {defaultBackend: {service: {name: absent, port: {number: 80}}}}
"""
WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: engine}
webhooks:
- name: pods.engine.test
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  clientConfig: {service: {namespace: shop, name: absent}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods, pods/eviction]}]
"""
OWN_CHECK = """
from pytest_k8sha import check

@check("APP-OWN-001", "The reports can be deleted", severity="low", impact="disrupt")
def test_delete(cluster, judge):
    cluster.resource("apps/v1", "Deployment").delete("reports", "default")
    judge.passed("reports")
"""


class Source(Production):
    """Two tenants and a shop. globex lacks Pod Security and limits for claims, and acme's developers may edit it."""

    @property
    def mapping(self) -> Path:
        return self.work / "tenants.yaml"

    @cached_property
    def read_only(self) -> Path:
        return self.login("rbac", f"--tenants={self.mapping}")

    def results(self, cluster: str, *arguments: str, mapped: bool = True) -> Results:
        out, tenants = (
            self.work / nonce("out"),
            f",tenants=existing:{self.mapping}" if mapped else "",
        )
        done = self.run(
            "run", f"--cluster=prod={cluster}{tenants}", f"--out={out}", *arguments, timeout=900
        )
        lines = map(json.loads, (out / "record.jsonl").read_text().splitlines())
        results = {
            line["data"]["check"]: line["data"] for line in lines if "nodeid" in line["data"]
        }
        assert results, done.stdout + done.stderr
        return results

    @cached_property
    def on_twin(self) -> Results:
        return self.results(f"twin,kubeconfig={self.read_only}")


def evaluated(results: Results) -> set[str]:
    return {check for check, result in results.items() if result["verdict"] in {"passed", "failed"}}


def outcome(result: dict[str, Any]) -> tuple[str, list[str]]:
    return result["verdict"], sorted(
        f["code"] for f in result["findings"] if f["verdict"] == "failed"
    )


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Source]:
    home = Source(tmp_path_factory.mktemp("source"))
    made = make(provider_in(home.base), home.base, "prod", ProcessId.own(), node_grace=600)
    try:
        cluster = Cluster(
            made.state,
            made.provider,
            run=Run(id="owner", owner="test", expires=0),
            private=home.base,
        )
        home.cluster, models, template = cluster, Models(), bundled("fixtures", "tenants", "good")
        cluster.apply([bundled("fixtures", "policies", f"{name}.yaml") for name in POLICIES])
        for order in models.prepare(TenantSpec(name=name, template=template) for name in TENANTS):
            cluster.apply(pod_variants.deployment(models.create(cluster, order), name="app"))
        shop = bundled("fixtures", "workloads", "good.yaml").read_text()
        cluster.apply(list(yaml.safe_load_all(f"{shop}\n---{LEAK}---{FLAWS}")))
        namespaces, limits = (
            cluster.resource("v1", "Namespace"),
            cluster.resource("v1", "LimitRange"),
        )
        for name in (*TENANTS, "shop"):
            namespaces.patch(name, {"metadata": {"labels": {LABEL_RUN: None, LABEL_OWNER: None}}})
        namespaces.patch(
            "globex", {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": None}}}
        )
        for limit in limits.list("globex"):
            kept = [
                entry
                for entry in limit["spec"]["limits"]
                if entry["type"] != "PersistentVolumeClaim"
            ]
            limits.replace({**limit, "spec": {"limits": kept}})
        text = (template / "tenant.yaml").read_text()
        tenants = [
            {"name": name, **yaml.safe_load(text.replace("${tenant}", name))} for name in TENANTS
        ]
        home.mapping.write_text(yaml.safe_dump({"tenants": tenants}))
        budgets, deployments = (
            cluster.resource("policy/v1", "PodDisruptionBudget"),
            cluster.resource("apps/v1", "Deployment"),
        )
        eventually(
            lambda: all(b["status"]["currentHealthy"] == 3 for b in budgets.list()), timeout=300
        )
        eventually(
            lambda: all(d["status"].get("readyReplicas") for d in deployments.list()), timeout=300
        )
        yield home
    finally:
        made.provider.delete(made.state)


def test_a_read_only_login_gets_at_least_80_verdicts(source: Source) -> None:
    """That is at least 20 more than without a twin. Each is marked, and none is about the copy's control plane."""
    copied, direct = source.on_twin, source.results(f"context,kubeconfig={source.read_only}", SKIP)
    assert len(evaluated(copied)) >= max(80, len(evaluated(direct)) + 20)
    assert all(copied[check]["on_copy"] for check in evaluated(copied))
    assert not any(direct[check].get("on_copy") for check in evaluated(direct))
    assert not [
        check
        for check in evaluated(copied)
        if check.startswith(("AVL-API", "AVL-CRT", "FLT", "RST"))
        and check not in {"RST-COV-001", "RST-VEL-008", "RST-VEL-009"}  # they read only objects
        and not check.startswith("RST-CLU")
    ]


def test_a_new_user_gets_at_least_80_verdicts_without_a_mapping(source: Source) -> None:
    """A policy requires labels that only the running pods show. They do not become expectations."""
    results = source.results(f"twin,kubeconfig={source.login('rbac')}", mapped=False)
    print(f"without a mapping: {len(evaluated(results))} checks")  # noqa: T201 - the figure
    assert len(evaluated(results)) >= 80
    assert "TEN-POL-001" not in evaluated(results)
    assert results["TEN-ACC-004"]["verdict"] == "inconclusive", (
        "a group of two tenants is the persona of neither"
    )


def test_the_verdicts_are_those_of_the_source(source: Source) -> None:
    """An administrator who runs the same checks on the source gets the same verdicts and causes."""
    checks = sorted(check for check in evaluated(source.on_twin) if not check.startswith("AVL-WIF"))
    cluster = f"context,kubeconfig={source.kubeconfig()},ceiling=disrupt,uid={source.cluster.capabilities.uid}"
    real = source.results(
        cluster,
        f"--check={','.join(checks)}",
        "--",
        "-p",
        "tests.integration.whatif.helpers.writable_tenants",
    )
    assert {c: outcome(source.on_twin[c]) for c in checks} == {c: outcome(real[c]) for c in checks}
    assert {
        real[c]["verdict"] for c in ("TEN-ACC-004", "TEN-POD-005", "TEN-LIM-003", "AVL-SEL-002")
    } == {"failed"}


def test_what_was_not_read_does_not_look_absent(source: Source) -> None:
    """Without Secrets none is reported missing, and without RoleBindings the leak does not pass. A user's check runs,
    after the bundled ones."""
    rules = [
        {
            "apiGroups": ["apps", "policy", "autoscaling", "batch", "networking.k8s.io"],
            "resources": ["*"],
        },
        {
            "apiGroups": [""],
            "resources": ["nodes", "pods", "namespaces", "services", "replicationcontrollers"],
        },
        {"apiGroups": [""], "resources": ["limitranges"]},
    ]
    role = {
        "metadata": {"name": "workloads"},
        "rules": [{**rule, "verbs": ["list"]} for rule in rules],
    }
    source.cluster.resource("rbac.authorization.k8s.io/v1", "ClusterRole").create(role)
    (source.work / "test_own.py").write_text(OWN_CHECK)
    cluster = f"twin,kubeconfig={source.kubeconfig(role='workloads')}"
    results = source.results(
        cluster,
        "test_own.py",
        "tenancy",
        "availability",
        "APP-OWN-001",
        "TEN-ACC-004",
        "AVL-STA-002",
        "AVL-WRK-001",
    )
    assert {c: results[c]["verdict"] for c in evaluated(results)} == {
        "APP-OWN-001": "passed",
        "AVL-WRK-001": "failed",
    }
    assert "rolebindings" in results["TEN-ACC-004"]["reason"]
    assert "secrets" in results["AVL-STA-002"]["reason"].lower()
    assert list(results)[-1] == "APP-OWN-001"


def test_a_request_that_a_webhook_would_see_is_inconclusive(source: Source) -> None:
    """Requests that it does not match still fail. Without a mapping, the tenants are those of the source."""
    webhooks = source.cluster.resource(
        "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
    )
    webhooks.create(yaml.safe_load(WEBHOOK))
    matched = ("TEN-POD-005", "AVL-PDB-003")
    try:
        results = source.results(
            f"twin,kubeconfig={source.read_only}", *matched, "TEN-LIM-003", mapped=False
        )
    finally:
        webhooks.delete("engine")
    for check in matched:
        assert results[check]["verdict"] == "inconclusive"
        assert any(
            "pods.engine.test" in finding["seen"] for finding in results[check]["findings"]
        ), results[check]
    assert "globex" in {
        f["namespace"] for f in results["TEN-LIM-003"]["findings"] if f["verdict"] == "failed"
    }
