"""A denial proves nothing about a user whose cloud roles a webhook authorizer did not see."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.tenancy.forbidden_requests import cluster_list, forbid_all, forbid_rights
from pytest_k8sha.checks.tenancy.rbac import access_matrix
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.tenants.tenant import Persona
from tests.unit.checks.tenancy.fake_authorizer import Grant, deny_real_requests, server


def review_one_permission(judge, _cluster, tenants):
    questions = [(tenant.admin, ["acme", "globex"]) for tenant in tenants]
    forbid_rights(judge, questions, [Pair("list", "", "secrets")])


def send_requests(judge, _cluster, tenants):
    deny_real_requests(tenants)
    forbid_all(
        judge,
        tenants,
        [cluster_list("nodes", "/api/v1/nodes"), cluster_list("pods", "/api/v1/pods")],
    )


CHECKS = [
    access_matrix.judge_neighbours,
    access_matrix.judge_cluster_scope,
    access_matrix.judge_platform,
    review_one_permission,
    send_requests,
]


def not_passed(check, cluster, tenants):
    judge = Judge()
    check(judge, cluster, tenants)
    return [(f.verdict, f.code, f.object) for f in judge.findings if not f.is_passed]


@pytest.mark.parametrize("check", CHECKS)
def test_each_user_without_a_login_is_inconclusive_once(check):
    """The tenants' service accounts and the anonymous user pass."""
    cluster, tenants = server(complete=False)

    expected = [
        (Verdict.INCONCLUSIVE, "cloud-roles-unknown", tenant.admin.ref) for tenant in tenants
    ]
    assert not_passed(check, cluster, tenants) == expected


@pytest.mark.parametrize("check", CHECKS)
@pytest.mark.parametrize("authorizers", [{}, {"abac": True}])
def test_a_name_is_enough_without_a_webhook(check, authorizers):
    """RBAC and ABAC decide by user and groups."""
    assert not_passed(check, *server(**authorizers)) == []


def test_the_users_of_a_tenant_that_the_run_created_have_no_cloud_roles():
    """They exist only in the template."""
    cluster, tenants = server(complete=False)
    cluster.guard = SimpleNamespace(owns=lambda _: True)

    assert not_passed(access_matrix.judge_neighbours, cluster, tenants) == []


def test_what_rbac_allows_still_fails():
    """A finding needs no login."""
    cluster, tenants = server(Grant("acme-admin", "globex", "get", "secrets"), complete=False)

    verdicts = [
        verdict for verdict, *_ in not_passed(access_matrix.judge_neighbours, cluster, tenants)
    ]
    assert Verdict.FAILED in verdicts


@pytest.mark.parametrize("impersonates", [False, True])
def test_a_kubeconfig_helps_unless_it_impersonates(impersonates):
    """With `as` in the kubeconfig, the webhook again gets only a name."""
    cluster, tenants = server(complete=False)
    for tenant in tenants:
        login = cluster.impersonate(f"{tenant.name}-admin", ())
        login.impersonates = impersonates
        tenant.personas["admin"] = Persona(cluster, "admin", connect=lambda _, login=login: login)

    assert bool(not_passed(access_matrix.judge_neighbours, cluster, tenants)) == impersonates
