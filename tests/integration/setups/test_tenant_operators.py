"""The fixtures of Capsule and HNC on their real CRDs, and the rules for tenants against the API server."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.tenancy.admission import admission_policies, exemptions
from pytest_k8sha.checks.tenancy.fair_share import shared_quota
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.systems import capsule, hnc, rancher
from tests import detection
from tests.integration.helpers.statuses import kept
from tests.unit.lint.tenant_cases import GOOD as LINTED
from tests.unit.lint.tenant_cases import MISTAKES

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.registry import System
    from tests.integration.setups.helpers.lab import Lab

SYSTEMS = (capsule.SYSTEM, hnc.SYSTEM)
MUTANTS = [
    (system, mutant)
    for system in SYSTEMS
    for mutant in mutants.of_system(system).values()
    if mutant.base == "good"
]


@pytest.fixture(scope="module")
def cluster(lab: Lab) -> Cluster:
    lab.install_crds("capsule", "Tenant", "CapsuleConfiguration", "GlobalTenantResource")
    lab.install_crds("hnc")
    return lab.cluster


def run(cluster: Cluster, system: System, mutant: Mutant) -> dict[str, Judge]:
    judges = {check: Judge() for check in mutant.checks}
    with kept(cluster, mutant, system.fixtures / "good.yaml"):
        for check, judge in judges.items():
            inline_checks.find(check).function(cluster=cluster, judge=judge)
    return judges


@pytest.mark.parametrize("system", SYSTEMS, ids=lambda system: system.name)
def test_the_good_set_up_passes(cluster: Cluster, system: System) -> None:
    checks = [check for owner, mutant in MUTANTS if owner is system for check in mutant.checks]
    results = [
        judge.conclude()
        for judge in run(cluster, system, Mutant(title="good", checks=checks)).values()
    ]
    assert {verdict for verdict, _ in results} == {Verdict.PASSED}, results


@pytest.mark.parametrize(("system", "mutant"), MUTANTS, ids=[mutant.name for _, mutant in MUTANTS])
def test_the_mutant_fails(cluster: Cluster, system: System, mutant: Mutant) -> None:
    detection.assert_detected(mutant, run(cluster, system, mutant))


@pytest.mark.parametrize("system", SYSTEMS, ids=lambda system: system.name)
def test_the_crds_accept_the_default_template(cluster: Cluster, system: System) -> None:
    files = [path for path in (system.fixtures / "tenant").iterdir() if path.name != "tenant.yaml"]
    objects = [
        obj
        for obj in manifests.load(files, {"tenant": "acme"})
        if obj["metadata"]["name"] != "default"
    ]
    for obj in objects:
        resource = cluster.resource(obj["apiVersion"], obj["kind"])
        created = resource.create(obj, "default" if resource.kind.namespaced else "", dry_run=True)
        assert created["metadata"]["name"] == obj["metadata"]["name"]


REJECTED = [
    row
    for row in MISTAKES
    if row[0].startswith(("LNT-080 error", "LNT-085 error")) and "ratio" not in row[0]
]


@pytest.mark.parametrize(
    ("old", "new"), [row[2:] for row in REJECTED], ids=[row[0] for row in REJECTED]
)
def test_the_api_server_rejects_what_the_linter_says_it_does(lab: Lab, old: str, new: str) -> None:
    (good,) = (
        document
        for document in LINTED.replace("namespace: shop", "namespace: default").split("\n---\n")
        if old in document
    )
    good_object, wrong_object = map(yaml.safe_load, (good, good.replace(old, new)))
    resource = lab.cluster.resource(good_object["apiVersion"], good_object["kind"])
    resource.create(good_object, dry_run=True)
    with pytest.raises(ApiError, match="422"):
        resource.create(wrong_object, dry_run=True)


STAND_IN = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: like-polaris}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments]}]
  validations:
  - expression: >-
      object.metadata.?annotations[?'polaris.fairwinds.com/exempt'].orValue('') == '%s' ||
      !object.spec.template.spec.containers.exists(c, c.?securityContext.?privileged.orValue(false))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: like-polaris}
spec: {policyName: like-polaris, validationActions: [Deny]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: polaris}
webhooks:
- {name: polaris.fairwinds.com, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {url: "https://127.0.0.1"}}
"""
"""A policy that honours the annotation if it has the given value, next to a webhook of Polaris's name without rules."""


def test_an_exempting_annotation_is_tried(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission_policies, "PROPAGATION_TIMEOUT", 0.0)
    models = Models()
    tenant = models.create(lab.cluster, models.ordinary("annotating"))

    def verdicts() -> set[Verdict]:
        judge = Judge()
        exemptions.judge_exemptions(judge, lab.cluster, [tenant])
        return {
            f.verdict for f in judge.findings if "a privileged container, annotated" in f.subject
        }

    assert verdicts() == set()
    for value, expected in (("never", Verdict.PASSED), ("true", Verdict.FAILED)):
        lab.apply(STAND_IN % value)
        eventually(
            verdicts, what=f"the annotation is {expected}", timeout=60, accept={expected}.__eq__
        )


def test_the_rancher_model_waits_for_rancher(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """The test writes what Rancher would: the quotas, the namespace for the members, and the bindings."""
    cluster, models = lab.cluster, Models()
    cluster.await_kinds(cluster.apply(manifests.load([rancher.SYSTEM.fixtures / "crd.yaml"])))
    namespaces = cluster.resource("v1", "Namespace")
    namespaces.create({"metadata": {"name": "local"}})
    orders = [
        {"name": "late", "model": "rancher", "deadline": 0.2},
        {"name": "farm", "model": "rancher"},
    ]
    late, order = models.prepare(map(TenantSpec.model_validate, orders))
    with pytest.raises(
        EnvironmentFailure, match="there is no ResourceQuota in late-prod, late-dev"
    ):
        models.create(cluster, late)
    with ThreadPoolExecutor(1) as pool:
        creation = pool.submit(models.create, cluster, order)
        for name in order.namespaces:
            annotations = eventually(partial(namespaces.get, name))["metadata"]["annotations"]
            assert annotations["field.cattle.io/projectId"] == "local:farm"
            metadata = {"generateName": "default-", "labels": {rancher.QUOTA_LABEL: "true"}}
            cluster.resource("v1", "ResourceQuota").create(
                {"metadata": metadata, "spec": {"hard": {"configmaps": 5}}}, name
            )
        namespaces.create({"metadata": {"name": "farm"}})
        members = cluster.resource(rancher.API_VERSION, "ProjectRoleTemplateBinding")
        eventually(lambda: len(members.list("farm")) == 3, timeout=120)
        assert not creation.done()
        subjects = [{"kind": "Group", "name": "local://farm-admins"}]
        for name in order.namespaces:
            binding = {
                "metadata": {"name": "rb"},
                "roleRef": {"kind": "ClusterRole", "name": "admin"},
                "subjects": subjects,
            }
            cluster.resource("rbac.authorization.k8s.io/v1", "RoleBinding").create(binding, name)
        tenant = creation.result(120)
    quotas = cluster.resource("v1", "ResourceQuota")
    # As when kube-root-ca.crt is created while the quota controller counts.
    for name in order.namespaces:
        (quota,) = quotas.list(name)
        quotas.patch(
            quota["metadata"]["name"],
            {"status": {"used": {"configmaps": "0"}}},
            name,
            subresource="status",
        )
    # The count cannot return to 0.
    monkeypatch.setattr("pytest_k8sha.checks.tenancy.fair_share.quota.RECOUNT_TIMEOUT", 1.0)
    judge = Judge()
    shared_quota.judge_total(judge, cluster, [tenant])
    assert (judge.conclude()[0], [measure.value for measure in judge.measures]) == (
        Verdict.PASSED,
        [10],
    )
    models.get("rancher").delete(tenant)
    assert cluster.resource(rancher.API_VERSION, "Project").find("farm", "local") is None
