"""Bindings to anonymous users, all users and all service accounts, on a cluster and in manifests."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from pytest_k8sha.checks.tenancy.fair_share import quota_coverage
from pytest_k8sha.checks.tenancy.rbac import permission_findings, public_bindings
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.lint.manifest_rules import tenancy_rules
from pytest_k8sha.lint.manifest_set import ManifestSet
from pytest_k8sha.lint.sources import objects
from pytest_k8sha.lint.sources.files import Text
from pytest_k8sha.models.rbac.grants import Explanation
from tests.unit.uncached import uncached

ANONYMOUS, UNAUTHENTICATED = "User system:anonymous", "Group system:unauthenticated"
USERS, ACCOUNTS = "Group system:authenticated", "Group system:serviceaccounts"


def rule(verbs: str, resource: str, group: str = "", *names: str) -> Object:
    if resource.startswith("/"):
        return {"verbs": verbs.split(), "nonResourceURLs": resource.split()}
    return {
        "verbs": verbs.split(),
        "apiGroups": [group],
        "resources": [resource],
        "resourceNames": [*names],
    }


def rbac(kind: str, name: str, namespace: str = "", **fields: Any) -> Object:
    metadata = {
        "name": name,
        "labels": fields.pop("labels", {}),
        **({"namespace": namespace} if namespace else {}),
    }
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": kind,
        "metadata": metadata,
        **fields,
    }


def binding(subject: str, role: str = "extra", namespace: str = "") -> Object:
    kind, _, name = subject.partition(" ")
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
    fields = {"roleRef": reference, "subjects": [{"kind": kind, "name": name}]}
    return rbac("RoleBinding" if namespace else "ClusterRoleBinding", role, namespace, **fields)


SECRETS = rule("list", "secrets")
DISCOVERY = rbac("ClusterRole", "system:discovery", rules=[rule("get", "/api /apis/* /version")])


def cluster(*present: Object, login: str = "root") -> Any:
    def resource(_: str, kind: str) -> Any:
        return SimpleNamespace(list=lambda _: [obj for obj in present if obj["kind"] == kind])

    client = SimpleNamespace(request=lambda *_, **__: {"status": {"userInfo": {"username": login}}})
    return uncached(SimpleNamespace(resource=resource, client=client))


def checked(*present: Object) -> Judge:
    judge = Judge()
    public_bindings.judge_public(
        judge, cluster(DISCOVERY, binding(USERS, "system:discovery"), *present)
    )
    return judge


def manifests(*documents: Object) -> ManifestSet:
    return ManifestSet(
        objects.read(Text("rbac.yaml", yaml.safe_dump_all(documents))).manifests, "default"
    )


def linted(*documents: Object) -> list[Finding]:
    applied = manifests(*documents)
    return [*tenancy_rules.public_subjects(applied), *tenancy_rules.default_accounts(applied)]


@pytest.mark.parametrize(
    ("subject", "namespace", "granted", "passes"),
    [
        (ANONYMOUS, "", rule("*", "*", "*"), False),
        (UNAUTHENTICATED, "shop", rule("get", "pods/log"), False),
        (USERS, "", SECRETS, False),
        (ACCOUNTS, "", rule("*", "*", "*"), False),
        ("Group system:serviceaccounts:shop", "", SECRETS, False),
        ("User system:serviceaccount:default:default", "", SECRETS, False),
        (ANONYMOUS, "", rule("get", "/metrics"), False),
        (ANONYMOUS, "", rule("get", "/*"), False),
        (ANONYMOUS, "", rule("get", "nodes/proxy"), False),
        (USERS, "", rule("*", "storageclasses", "storage.k8s.io"), False),
        (USERS, "shop", rule("get", "secrets", "", "database"), False),
        (USERS, "", rule("get", "configmaps", "", "settings"), False),
        (
            USERS,
            "",
            rule("use", "securitycontextconstraints", "security.openshift.io", "privileged"),
            False,
        ),
        (USERS, "", rule("list", "users", "iam.example.com"), False),
        (ANONYMOUS, "kube-public", rule("get", "configmaps"), False),
        (ANONYMOUS, "shop", rule("get", "configmaps", "", "cluster-info"), False),
        (ANONYMOUS, "kube-public", rule("get", "configmaps", "", "cluster-info"), True),
        (UNAUTHENTICATED, "", rule("get", "/healthz /livez /readyz /version/"), True),
        (
            UNAUTHENTICATED,
            "",
            rule("get", "/.well-known/openid-configuration /openid/v1/jwks"),
            True,
        ),
        (USERS, "", rule("create", "selfsubjectreviews", "authentication.k8s.io"), True),
        (USERS, "", rule("use", "podsecuritypolicies", "policy", "eks.privileged"), True),
        (USERS, "tekton-pipelines", rule("get", "configmaps", "", "pipelines-info"), True),
        (
            USERS,
            "",
            rule("use", "securitycontextconstraints", "security.openshift.io", "restricted-v2"),
            True,
        ),
        (USERS, "", rule("create", "builds/docker"), True),
        (USERS, "", rule("get", "users", "user.openshift.io", "~"), True),
        (
            USERS,
            "openshift",
            rule("get list watch", "clusterserviceversions", "operators.coreos.com"),
            True,
        ),
        (
            USERS,
            "",
            rule("get list watch", "clusterserviceversions", "operators.coreos.com"),
            False,
        ),
        (USERS, "openshift", rule("get list", "templates", "template.openshift.io"), True),
        (
            UNAUTHENTICATED,
            "",
            rule(
                "impersonate",
                "userextras/scopes.authorization.openshift.io",
                "authentication.k8s.io",
            ),
            True,
        ),
    ],
)
def test_only_default_permissions_pass(
    subject: str, namespace: str, granted: Object, passes: bool
) -> None:
    """The cluster check and the linter agree, and each reports a binding once."""
    present = rbac("ClusterRole", "extra", rules=[granted]), binding(subject, namespace=namespace)
    codes = [
        finding.code
        for finding in checked(*present).findings
        if finding.verdict is not Verdict.PASSED
    ]
    assert [code.startswith(f"public-binding:{subject.partition(' ')[2]}:") for code in codes] == (
        [] if passes else [True]
    )
    verdict = Verdict.PASSED if passes else Verdict.FAILED
    assert [result.verdict for result in linted(*present)] == [verdict]


@pytest.mark.parametrize(
    "subject", ["Group system:anonymous", "User system:authenticated", "Group sre"]
)
def test_other_subjects_are_not_public(subject: str) -> None:
    """RBAC matches the kind of a subject as well as its name."""
    present = rbac("ClusterRole", "extra", rules=[SECRETS]), binding(subject)
    assert checked(*present).conclude()[0] is Verdict.PASSED
    assert linted(*present) == []


def test_a_widened_default_role_fails_and_keeps_its_binding() -> None:
    """Removing all users from system:discovery would break every client. The linter needs no binding to see it."""
    widened = {**DISCOVERY, "rules": [*DISCOVERY["rules"], SECRETS]}
    (finding,) = checked(widened).findings
    (result,) = linted(widened)
    assert (finding.verdict, result.verdict) == (Verdict.FAILED, Verdict.FAILED)
    reason = 'allowed by ClusterRoleBinding "d" of ClusterRole "system:discovery" to Group "system:authenticated"'
    for remedy in (
        finding.remedy,
        result.remedy,
        permission_findings.remedy(Explanation(f"{reason}, of Kubernetes itself")),
    ):
        assert "keep the binding" in remedy
    assert linted(DISCOVERY) == []


def test_aggregated_rules_are_found_at_their_source() -> None:
    """Also through a cycle. The linter cannot know what else a cluster aggregates, so it does not pass such a role."""
    aggregation = {"clusterRoleSelectors": [{"matchLabels": {"to": "extra"}}]}
    roles = [
        rbac("ClusterRole", name, labels={"to": "extra"}, aggregationRule=aggregation)
        for name in ("extra", "b")
    ]
    source = rbac("ClusterRole", "reader", labels={"to": "extra"}, rules=[SECRETS])
    (result,) = linted(*roles, source, binding(ANONYMOUS))
    assert result.is_failed
    assert "ClusterRole reader" in result.seen
    assert [result.verdict for result in linted(*roles, binding(ANONYMOUS))] == [
        Verdict.INCONCLUSIVE
    ]


def test_what_is_not_judged_is_named() -> None:
    """A role that does not exist, and the default service account of a system namespace."""
    judge = checked(
        binding(ANONYMOUS, "absent"), binding("Group system:serviceaccounts:kube-system")
    )
    assert judge.count() == {"passed": 1, "not evaluated": 2}


def test_no_default_binding_proves_nothing() -> None:
    """Every cluster with RBAC has bindings for all users."""
    judge = Judge()
    public_bindings.judge_public(judge, cluster())
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_a_tenants_accounts_are_found_in_other_namespaces() -> None:
    """Access reviews cover the tenants' own namespaces."""
    bindings = [
        binding("Group system:serviceaccounts:shop", namespace=name)
        for name in ("shop", "monitoring")
    ]
    judge = Judge()
    present = cluster(rbac("ClusterRole", "extra", rules=[rule("list", "pods")]), *bindings)
    public_bindings.judge_accounts_elsewhere(judge, present, ["shop"])
    assert [(f.subject, f.verdict) for f in judge.findings] == [
        ("RoleBinding monitoring/extra", Verdict.FAILED)
    ]


def test_the_linter_identifies_kinds_by_api_group() -> None:
    """Calico's and Antrea's NetworkPolicy and other projects' RoleBinding have other fields."""
    applied = manifests(
        *(
            {
                "apiVersion": version,
                "kind": kind,
                "metadata": {"name": "a"},
                "spec": {"selector": "all()"},
            }
            | {"subjects": [{"name": "default"}]}
            for version, kind in (
                ("projectcalico.org/v3", "NetworkPolicy"),
                ("crd.antrea.io/v1beta1", "NetworkPolicy"),
                ("iam.example.com/v1", "RoleBinding"),
                ("quota.example.com/v1", "ResourceQuota"),
            )
        )
    )
    rules = tenancy_rules.unused_policies, tenancy_rules.default_accounts, quota_coverage.quotas
    assert [result for judge in rules for result in judge(applied)] == []


@pytest.mark.parametrize(
    ("subject", "login", "labels", "action"),
    [
        ("User system:serviceaccount:shop:default", "root", {}, "delete"),
        ("User system:serviceaccount:shop:default", "system:serviceaccount:shop:default", {}, ""),
        ("User system:serviceaccount:monitoring:default", "root", {}, ""),
        (ANONYMOUS, "root", {}, "delete"),
        (ANONYMOUS, "root", {"kubernetes.io/bootstrapping": "rbac-defaults"}, ""),
        (ACCOUNTS, "root", {}, ""),
    ],
)
def test_a_fix_spares_the_login_the_platform_and_bootstrap_bindings(
    subject: str, login: str, labels: dict[str, str], action: str
) -> None:
    extra, judge = binding(subject), Judge()
    extra["metadata"]["labels"] = labels
    present = (
        DISCOVERY,
        binding(USERS, "system:discovery"),
        rbac("ClusterRole", "extra", rules=[SECRETS]),
        extra,
    )
    public_bindings.judge_public(judge, cluster(*present, login=login))
    (finding,) = (finding for finding in judge.findings if finding.verdict is Verdict.FAILED)
    assert (finding.fix.changes[0].action if finding.fix else "") == action
