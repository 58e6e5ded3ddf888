"""The findings of tenancy checks refer to their objects, whatever their messages say."""

from __future__ import annotations

from dataclasses import replace
from random import Random

from pytest_k8sha.checks.tenancy.fixes import bindings
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.denial import expect_denied
from pytest_k8sha.core.verdicts.judge import Judge, about
from pytest_k8sha.models.rbac import grants
from pytest_k8sha.models.tenants.subjects import about_namespace, about_persona
from tests.unit.checks.tenancy.test_public_bindings import USERS, binding, rbac
from tests.unit.models.network.test_reachability import connections, judged
from tests.unit.models.rbac.rbac_world import World

SHOP, BANK = ObjectRef.for_namespace("shop"), ObjectRef.for_namespace("bank")
READER = rbac(
    "ClusterRole", "reader", rules=[{"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}]
)


def world(subject, namespace):
    leak = binding(subject, "reader", namespace)
    leak["metadata"]["name"] = "leak"
    return World([READER, leak], Random(0))  # noqa: S311


def failed(findings):
    return [finding for finding in findings if finding.is_failed]


def refs(finding):
    return [str(ref) for ref in (finding.object, *finding.related)]


def test_every_verdict_gets_the_objects_of_its_judge() -> None:
    judge = Judge()
    scoped = about_namespace(judge, "shop", BANK)
    scoped.passed("a")
    scoped.failed("b", seen="")
    scoped.inconclusive("c", "")
    scoped.skipped("d", "")
    assert [(finding.object, finding.related) for finding in judge.findings] == [
        (SHOP, (BANK,))
    ] * 4
    assert judge.findings[1].namespace == "shop"


def test_the_own_object_of_a_finding_takes_precedence_and_a_control_has_none() -> None:
    judge = Judge()
    scoped = about(about_namespace(judge, "shop", BANK), None, SHOP)
    scoped.failed("a", seen="", about=BANK)
    scoped.failed("b", seen="", name="name")
    scoped.control(condition=False, what="c")
    assert [refs(finding) for finding in judge.findings] == [
        ["Namespace bank", "Namespace shop"],
        ["name", "Namespace bank", "Namespace shop"],
        ["None"],
    ]


def test_expect_denied_passes_the_objects_on() -> None:
    judge = Judge()
    for message in ('User "a" cannot get resource "pods"', "an unknown denial", ""):
        with expect_denied(judge, "a request", by="RBAC", about=SHOP, related=[BANK]):
            if message:
                raise ApiError(403, method="GET", path="/", reason="Forbidden", message=message)
    assert len({finding.verdict for finding in judge.findings}) == 3
    assert {(finding.object, finding.related) for finding in judge.findings} == {(SHOP, (BANK,))}


def test_access_across_tenants_refers_to_the_user_both_namespaces_and_the_binding() -> None:
    findings = world("Group bank", "shop").findings()
    assert all(finding.object for of_check in findings.values() for finding in of_check)
    assert [refs(finding) for finding in failed(findings["TEN-ACC-001"])] == [
        [
            "developer (ann-of-bank)",
            "User ann-of-bank",
            "Namespace shop",
            "Namespace bank",
            "RoleBinding shop/leak",
            "Group bank",
        ]
    ]
    assert [refs(f) for f in failed(findings["TEN-ACC-010"])] == [
        ["Tenant shop", "RoleBinding shop/leak", "Tenant bank"]
    ]


def test_requests_in_several_namespaces_or_at_the_cluster_scope_refer_to_the_cluster() -> None:
    judge, persona = Judge(), world(USERS, "").tenants[0].developer
    for namespaces in (["shop"], ["shop", "lab"], [""]):
        about_persona(judge, persona, namespaces).failed("a request", seen="")
    assert [World.ref in finding.related for finding in judge.findings] == [False, True, True]


def test_a_public_binding_is_its_own_object() -> None:
    findings = world(USERS, "").findings()
    assert [refs(finding) for finding in failed(findings["TEN-ACC-011"])] == [
        ["ClusterRoleBinding leak"]
    ]


def test_the_fix_of_a_binding_comes_from_the_objects_or_from_the_reason_in_a_users_finding() -> (
    None
):
    cluster = world("Group bank", "shop")
    (finding,) = failed(cluster.findings()["TEN-ACC-001"])
    reworded = replace(finding, subject="x", seen="y", fix=None)
    judge = Judge(findings=[reworded, replace(finding, object=None, related=(), fix=None)])
    bindings.attach(judge, cluster.tenants)
    assert finding.fix
    assert [each.fix for each in judge.findings] == [finding.fix] * 2


def test_the_reason_of_the_authorizer_has_names_before_namespaces() -> None:
    reason = (
        'RBAC: allowed by RoleBinding "ci/shop" of Role "deploy" to ServiceAccount "runner/bank"'
    )
    assert [*map(str, grants.objects_in(reason))] == [
        "RoleBinding shop/ci",
        "ServiceAccount bank/runner",
    ]
    assert grants.granted_by(reason) == ("shop", "ci", "User system:serviceaccount:bank:runner")
    assert grants.objects_in("allowed by a webhook") == ()


def test_an_open_connection_is_about_its_target() -> None:
    assert [refs(finding) for finding in judged(connections()).findings] == [
        ["Tenant shop", "Namespace shop", "Tenant bank"],
        ["Tenant bank", "Namespace bank", "Tenant shop"],
    ]
