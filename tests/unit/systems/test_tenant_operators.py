"""The rules for Capsule, HNC, Rancher, Polaris and the Tenant CRD on manifests and statuses, and their models."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import yaml

from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.checks.tenancy.fixes.pod_security import ENFORCE
from pytest_k8sha.checks.tenancy.takeover.hijacking import metadata_attempts
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.changes import managed_by
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.registry import System
from pytest_k8sha.core.verdicts.denial import attribute_message
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.models.tenants.discovery.namespace_owners import shared_quota_in
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.systems import capsule, hnc, polaris, rancher, tenant_crd
from pytest_k8sha.systems.capsule.namespace_managers import guards_namespaces
from pytest_k8sha.systems.capsule.tenancy_models import CapsuleModel
from pytest_k8sha.systems.hnc import checks as hnc_checks
from pytest_k8sha.systems.rancher import checks as rancher_checks

CAPSULE, HNC, POLARIS, RANCHER, CRD = (
    m.SYSTEM for m in (capsule, hnc, polaris, rancher, tenant_crd)
)
OWN = ("LNT-08", "TEN-CAP", "TEN-HNC", "TEN-RAN", "TEN-TCR")


def good(system: System) -> list[Object]:
    return manifests.load([system.fixtures / ("handbook.yaml" if system is CRD else "good.yaml")])


def codes(objects: list[Object]) -> list[str]:
    result = lint(files.Texts([files.Text("all.yaml", "\n---\n".join(map(json.dumps, objects)))]))
    assert [entry for entry in result.unknown if entry[0].startswith(("LNT", *OWN))] == []
    return [finding.code for finding in result.findings if finding.rule.id.startswith(OWN)]


@pytest.mark.parametrize(
    "system", [CAPSULE, HNC, POLARIS, RANCHER, CRD], ids=lambda system: system.name
)
def test_the_good_fixtures_have_no_findings(system: System) -> None:
    assert codes(good(system)) == []


@pytest.mark.parametrize("system", [CAPSULE, HNC, RANCHER, CRD], ids=lambda system: system.name)
def test_the_default_templates_have_no_findings(system: System) -> None:
    paths = [path for path in (system.fixtures / "tenant").iterdir() if path.name != "tenant.yaml"]
    assert codes(manifests.load(paths, {"tenant": "acme"})) == []


QUOTA = "items: [{hard: {pods: 5}}]"
MISTAKES = [
    (CAPSULE, "Tenant", "spec: {namespaceOptions: null}", "pod-security-label-open"),
    (
        CAPSULE,
        "Tenant",
        "spec: {namespaceOptions: {additionalMetadataList: null, managedMetadataOnly: true}}",
        "",
    ),
    (
        CAPSULE,
        "Tenant",
        "spec: {namespaceOptions: {additionalMetadataList: null, forbiddenLabels: {deniedRegex: ^pod}}}",
        "",
    ),
    (
        CAPSULE,
        "Tenant",
        f"spec: {{rules: null, resourceQuotas: {{{QUOTA}}}}}",
        "quota-corrected-afterwards",
    ),
    (
        CAPSULE,
        "Tenant",
        f"spec: {{rules: null, resourceQuotas: {{scope: Namespace, {QUOTA}}}}}",
        "quota-per-namespace",
    ),
    (
        CAPSULE,
        "Tenant",
        "spec: {containerRegistries: {allowedRegex: quay.io}}",
        "regex-not-anchored:containerRegistries",
    ),
    (CAPSULE, "Tenant", "spec: {containerRegistries: {allowedRegex: ^quay.io$}}", ""),
    (CAPSULE, "Tenant", "spec: {owners: [{kind: ServiceAccount, name: robot}]}", "invalid-owner"),
    (
        CAPSULE,
        "Tenant",
        "spec: {owners: [{kind: Group, name: 'system:authenticated'}]}",
        "all-users-own",
    ),
    (
        CAPSULE,
        "Tenant",
        "spec: {rules: [{quota: [{name: a, hard: {jobs: 1}}]}]}",
        "unknown-resource:jobs",
    ),
    (
        CAPSULE,
        "CapsuleConfiguration",
        "spec: {administrators: [{kind: Group, name: 'system:authenticated'}]}",
        "all-users-administer",
    ),
    (
        CAPSULE,
        "CapsuleConfiguration",
        "spec: {admission: {validating: {webhooks: [{path: /namespaces/validating, failurePolicy: Ignore}]}}}",
        "webhook-fails-open",
    ),
    (HNC, "HNCConfiguration", "metadata: {name: default}", "wrong-name"),
    (
        HNC,
        "HNCConfiguration",
        "spec: {resources: [{resource: limitranges}]}",
        "not-propagated:networkpolicies",
    ),
    (
        HNC,
        "HierarchyConfiguration",
        "{metadata: {namespace: orchard}, spec: {parent: orchard-dev}}",
        "cycle",
    ),
    (HNC, "SubnamespaceAnchor", "metadata: {name: orchard}", "anchor-conflict"),
    (RANCHER, "Project", "spec: {resourceQuota: {limit: {cpu: '4'}}}", "unknown-limit:cpu"),
    (RANCHER, "Project", "spec: {resourceQuota: {limit: {pods: many}}}", "invalid-limit:pods"),
    (RANCHER, "Project", "spec: {namespaceDefaultResourceQuota: null}", "limits-differ"),
    (
        RANCHER,
        "Project",
        "spec: {containerDefaultResourceLimit: {requestsCpu: '2', limitsCpu: '1'}}",
        "request-above-limit:cpu",
    ),
    (
        RANCHER,
        "Namespace/ranch",
        "metadata: {annotations: {field.cattle.io/projectId: p-ranch}}",
        "project-id-incomplete",
    ),
    (
        RANCHER,
        "Namespace/local",
        "metadata: {labels: {field.cattle.io/projectId: p-ranch}}",
        "project-label-only",
    ),
    (CRD, "Tenant", "spec: {resourceQuota: {memory: 8GB}}", "invalid-quantity:requests.memory"),
    (CRD, "Tenant", "spec: {resourceQuota: null}", "no-quota"),
    (CRD, "Tenant", "spec: {networking: {isolation: null}}", "not-isolated"),
    (CRD, "Tenant", "spec: {security: {allowPrivileged: true}}", "privileged-contradiction"),
    (CRD, "Tenant", "spec: {security: {allowedRegistries: [quay.io]}}", "open-prefix:quay.io"),
    (
        CRD,
        "Tenant",
        "spec: {users: [{email: kim, role: admin}, {email: kim, role: viewer}]}",
        "several-roles:kim",
    ),
]


@pytest.mark.parametrize(
    ("system", "target", "patch", "code"), MISTAKES, ids=[row[3] or "none" for row in MISTAKES]
)
def test_each_change_gives_its_finding(system: System, target: str, patch: str, code: str) -> None:
    kind, _, name = target.partition("/")
    mutant = Mutant(
        title=code,
        checks=["TEN-ALL-000"],
        patch=[Change(kind=kind, name=name, patch=yaml.safe_load(patch))],
    )
    assert codes(mutant.changed(good(system))) == code.split()


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (", --disallow-annotation-exemptions", "", "annotation-exempts"),
        ("-annotation-exemptions", "-annotation-exemptions=false", "annotation-exempts"),
        ("webhook, --config", "webhook, --validate=false, --config", "not-validating"),
        ("--config, /etc/polaris/config.yaml, ", "", "only-warns name-exempts"),
        ("hostPathSet: danger", "hostPathSet: warning", "only-warns"),
        ("tagNotSpecified: warning", "tagNotSpecified: error", "unknown-severity:tagNotSpecified"),
        ("tagNotSpecified", "hostPathsSet", "unknown-check:hostPathsSet"),
        ("    checks:", "    customChecks: {mine: {}}\n    checks:", "no-severity:mine"),
        ("    checks:", "    disallowExemptions: true\n    checks:", "ignored:disallowExemptions"),
        ("    checks:", "    checks: [", "invalid-configuration"),
        ("namespace: kube-system, ", "", "name-exempts"),
        ("namespace: kube-system, ", "rules: [tagNotSpecified], ", ""),
        ("replicasets, ", "", "owner-not-validated:replicasets"),
        (
            "[polaris, webhook, --config, /etc/polaris/config.yaml, --disallow-annotation-exemptions]",
            "[polaris, dashboard]",
            "",
        ),
    ],
)
def test_what_polaris_lets_through(old: str, new: str, expected: str) -> None:
    text = (POLARIS.fixtures / "good.yaml").read_text()
    assert old in text
    assert codes(list(yaml.safe_load_all(text.replace(old, new)))) == expected.split()


def test_the_status_of_a_hierarchy() -> None:
    hierarchy = {"metadata": {"namespace": "child"}, "spec": {"parent": "root"}}
    halted = {
        "conditions": [{"type": "ActivitiesHalted", "status": "True", "reason": "ParentMissing"}]
    }
    problems = [
        *hnc_checks.hierarchy_problems(hierarchy, {"child": {}}),
        *hnc_checks.hierarchy_problems(hierarchy | {"status": halted}, {}),
        *hnc_checks.anchor_problems({}),
        *hnc_checks.anchor_problems({"status": {"status": "Conflict"}}),
        *hnc_checks.quota_problems(
            {"spec": {"hard": {"cpu": "1"}}, "status": {"hard": {"cpu": "1000m"}}}
        ),
    ]
    expected = [
        "parent-not-applied",
        "ActivitiesHalted:ParentMissing",
        "anchor:Missing",
        "anchor:Conflict",
    ]
    assert [problem.code for problem in problems] == expected


def test_the_namespaces_of_a_project() -> None:
    _, project, namespace, quota = yaml.safe_load_all((RANCHER.fixtures / "good.yaml").read_text())
    status = {
        "Conditions": [
            {"Type": "ResourceQuotaValidated", "Status": "False", "Message": "too large"}
        ]
    }
    namespace["metadata"]["annotations"]["cattle.io/status"] = json.dumps(status)
    problems = [
        *rancher_checks._namespace_problems(namespace, {"local:p-other": project}, [quota]),
        *rancher_checks._overdrawn(project, [quota] * 2),
        *rancher_checks._overdrawn(project, [quota] * 3),
    ]
    assert [problem.code for problem in problems] == [
        "project-missing",
        "quota-does-not-fit",
        "project-overdrawn:pods",
    ]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, True),
        ({"failurePolicy": "Ignore"}, False),
        ({"objectSelector": {"matchLabels": {"a": "b"}}}, False),
        ({"rules": [{"resources": ["namespaces"], "operations": ["CREATE"]}]}, False),
        ({"clientConfig": {"service": {"path": "/validate"}}}, False),
    ],
)
def test_only_a_closed_webhook_excuses_the_permission_to_patch_namespaces(
    change: Object, expected: bool
) -> None:
    rules = [{"resources": ["namespaces"], "operations": ["CREATE", "UPDATE"]}]
    webhook = {
        "clientConfig": {"service": {"path": "/namespaces/validating"}},
        "rules": rules,
        "objectSelector": {},
    }
    assert guards_namespaces(webhook | change) is expected


@pytest.mark.parametrize(
    ("message", "quota"),
    [
        ('resource exceeds GlobalResourceQuota "acme-total": pods', "acme-total"),
        ('exceeded hierarchical quota in namespace "acme": "total", requested: pods=1', "total"),
        ('GlobalResourceQuota "acme-total" is not ready', ""),
    ],
)
def test_a_webhook_counts_as_a_quota_only_if_it_says_so(message: str, quota: str) -> None:
    denial = attribute_message(f'admission webhook "any" denied the request: {message}')
    assert denial is not None
    assert shared_quota_in(denial) == quota


def test_a_change_that_admission_takes_back_has_no_effect() -> None:
    relabel, *_, own = metadata_attempts("acme")

    def namespace(level: str, *owners: Object) -> Object:
        return {
            "kind": "Namespace",
            "metadata": {"labels": {ENFORCE: level}, "ownerReferences": list(owners)},
        }

    assert [relabel.is_undone(namespace(level)) for level in ("restricted", "privileged")] == [
        True,
        False,
    ]
    (fake,) = own.body["metadata"]["ownerReferences"]
    assert [
        own.is_undone(namespace("", *owners)) for owners in ([fake, {"kind": "Tenant"}], [fake])
    ] == [True, False]
    assert not relabel.is_undone(None)


@pytest.mark.parametrize(
    ("kind", "label", "value", "source"),
    [
        ("Namespace", "capsule.clastix.io/tenant", "acme", "Capsule's Tenant acme"),
        ("Pod", "capsule.clastix.io/tenant", "acme", ""),
        (
            "ClusterRoleBinding",
            "projectcapsule.dev/created-by",
            "rbac-controller",
            "The CapsuleConfiguration",
        ),
        ("Role", hnc.INHERITED_FROM, "acme", "HNC's source of this object in namespace acme"),
        ("ResourceQuota", rancher.QUOTA_LABEL, "true", "Rancher's project of this namespace"),
    ],
)
def test_a_fix_names_the_operator_that_would_revert_it(
    kind: str, label: str, value: str, source: str
) -> None:
    assert managed_by({"kind": kind, "metadata": {"name": "x", "labels": {label: value}}}) == source


@pytest.mark.parametrize(
    ("spec", "total"),
    [
        ("{resourceQuotas: {items: [{hard: {pods: 5}}, {hard: {pods: 3}}]}}", {"pods": 3}),
        ("{resourceQuotas: {scope: Namespace, items: [{hard: {pods: 5}}]}}", {}),
        ("{resourceQuotas: {items: [{hard: {pods: 5}, scopes: [BestEffort]}]}}", {}),
        ("{rules: [{quota: [{hard: {pods: 4}}]}]}", {"pods": 4}),
        ("{rules: [{namespaceSelector: {matchLabels: {a: b}}, quota: [{hard: {pods: 4}}]}]}", {}),
    ],
)
def test_capsule_limits_a_tenant_only_by_quotas_for_all_its_objects(spec, total) -> None:
    tenant = Mock()
    tenant.cluster.resource().get.return_value = {"spec": yaml.safe_load(spec)}

    assert CapsuleModel().total_quota(tenant) == total


@pytest.mark.parametrize("model", ["capsule", "hnc", "rancher"])
def test_a_default_tenant_has_two_namespaces_and_may_create_more(model: str) -> None:
    (order,) = Models().prepare([TenantSpec(name="acme", model=model)])
    assert (len(order.namespaces), {"namespaces", "lifecycle"} & set(order.promises)) == (
        2,
        {"lifecycle"},
    )


@pytest.mark.parametrize(
    ("model", "file", "old", "new", "message"),
    [
        (
            "capsule",
            "object.yaml",
            'name: "${tenant}"}',
            "name: other}",
            "Tenant named ${tenant} is expected",
        ),
        (
            "capsule",
            "object.yaml",
            "forceTenantPrefix",
            "preventDeletion",
            "could not delete its Tenant",
        ),
        ("capsule", "tenant.yaml", "  admin:", "  owner:", "needs the persona admin"),
        (
            "hnc",
            "namespaces.yaml",
            '{name: "${tenant}-dev"}',
            "{name: other}",
            "each namespace after the first: acme-dev",
        ),
        (
            "rancher",
            "namespaces.yaml",
            "${tenant}-dev",
            "other",
            "does not list the Namespace other",
        ),
    ],
)
def test_a_wrong_template_is_rejected(
    model: str, file: str, old: str, new: str, message: str, tmp_path: Path
) -> None:
    folder = Path(shutil.copytree(Models().get(model).default, tmp_path / "template"))
    (folder / file).write_text((folder / file).read_text().replace(old, new))
    with pytest.raises(FileProblems) as raised:
        Models().prepare([TenantSpec(name="acme", model=model, template=folder)])
    assert message in str(raised.value)


def tenant_codes(**fields: Any) -> list[str]:
    (tenant,) = (obj for obj in good(CAPSULE) if obj["kind"] == "Tenant")
    return codes([tenant | {"spec": tenant["spec"] | fields}])


@pytest.mark.parametrize(
    ("patterns", "expected"),
    [
        (
            r"example\.com$ ^host.* ^.*example\.com$ ^a\.io|b\.io$ (\w+\.)?a\.io$",
            ["regex-not-anchored:containerRegistries"],
        ),
        (
            r"\.a\.io$ .*\.a\.io$ [a-z]+\.a\.io$ (?i)^(?:a|b)\.io$ (^a\.io$|^b\.io\z) ^(.*\.)?a\.io$ .*",
            [],
        ),
    ],
)
def test_a_pattern_must_fix_the_domain(patterns: str, expected: list[str]) -> None:
    """Capsule searches the host for the pattern. One for subdomains needs no anchor at its start."""
    for pattern in patterns.split():
        assert tenant_codes(containerRegistries={"allowedRegex": pattern}) == expected, pattern


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        ({"env": "prod"}, ["pod-security-label-open"]),
        ({}, []),
        ({"capsule.clastix.io/tenant": "shop"}, []),
    ],
)
def test_a_pod_security_label_for_some_namespaces(labels: Object, expected: list[str]) -> None:
    """Owners can create a namespace that the selector does not match."""
    selector = {"namespaceSelector": {"matchLabels": labels}}
    entry = {"labels": {ENFORCE: "baseline"}, **selector}
    assert tenant_codes(namespaceOptions={"additionalMetadataList": [entry]}) == expected
    rule = {"enforce": {"metadata": [{"labels": {ENFORCE: {}}}]}, **selector}
    assert tenant_codes(namespaceOptions={}, rules=[rule]) == expected
