"""The checks that use access reviews: which subjects they review, and which answers are evidence."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from pytest_k8sha.checks.tenancy import forbidden_requests
from pytest_k8sha.checks.tenancy.fair_share import quota
from pytest_k8sha.checks.tenancy.forbidden_requests import Attempt
from pytest_k8sha.checks.tenancy.rbac import access_matrix, escalation
from pytest_k8sha.checks.tenancy.takeover import hijacking
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.rbac.access import review_access
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.grants import Explanation
from pytest_k8sha.models.tenants import impersonation
from pytest_k8sha.models.tenants.tenant import Persona, Tenant, authorize
from tests import detection
from tests.unit.checks.tenancy.fake_authorizer import (
    EVERYWHERE,
    KINDS,
    SERVICE_ACCOUNTS,
    Grant,
    Server,
    deny_real_requests,
    named,
    server,
)


def account(name: str, namespace: str = "acme") -> str:
    return f"system:serviceaccount:{namespace}:{name}"


def run_check(check, cluster, tenants):
    judge = Judge()
    check(judge, cluster, tenants)
    return judge


def failure_text(judge: Judge) -> str:
    return "\n".join(
        f"{f.subject}: {f.seen}" for f in judge.findings if f.verdict is Verdict.FAILED
    )


DEPLOYER = account("ci-deployer")
DEFAULT = account("default")


@pytest.mark.parametrize(
    ("check", "grant", "subject"),
    [
        (
            access_matrix.judge_neighbours,
            Grant(DEPLOYER, "globex", "get", "secrets"),
            f"{DEPLOYER}) in globex",
        ),
        (
            access_matrix.judge_neighbours,
            Grant(DEFAULT, "globex", "get", "secrets"),
            f"{DEFAULT}) in globex",
        ),
        (
            access_matrix.judge_cluster_scope,
            Grant(DEPLOYER, EVERYWHERE, "delete", "nodes"),
            f"{DEPLOYER}) at the cluster",
        ),
        (
            access_matrix.judge_default_accounts,
            Grant(DEFAULT, "globex", "get", "secrets"),
            f"{DEFAULT}) in globex",
        ),
        (
            access_matrix.judge_platform,
            Grant(DEPLOYER, "kube-system", "get", "secrets"),
            f"{DEPLOYER}) in kube-system",
        ),
        (
            access_matrix.judge_platform,
            Grant("acme-admin", "kube-system", "get", "secrets", "tls"),
            "(acme-admin) in kube-",
        ),
        (
            access_matrix.judge_platform,
            Grant("acme-admin", "kube-system", "create", "jobs"),
            "(acme-admin) in kube-system",
        ),
    ],
    ids=[
        "deployer-in-neighbour",
        "default-in-neighbour",
        "cluster-scope",
        "default-accounts",
        "deployer-in-platform",
        "named-platform-secret",
        "platform-job",
    ],
)
def test_one_permission_outside_the_tenant_fails(check, grant, subject):
    """Service accounts count even if they are no persona, because a pod's author can act as them."""
    judge = run_check(check, *server(grant))

    assert judge.conclude()[0] is Verdict.FAILED
    assert subject in failure_text(judge)


@pytest.mark.parametrize(
    "check",
    [
        access_matrix.judge_neighbours,
        access_matrix.judge_cluster_scope,
        access_matrix.judge_default_accounts,
        access_matrix.judge_platform,
    ],
)
def test_tenants_with_access_only_to_their_own_namespaces_pass(check):
    judge = run_check(check, *server())

    assert judge.conclude()[0] is Verdict.PASSED


def test_platform_configmaps_that_every_user_may_read_pass():
    cluster, tenants = server(Grant("system:authenticated", "kube-system", "get", "configmaps"))
    judge = Judge()

    access_matrix.judge_platform(judge, cluster, tenants)

    assert judge.conclude()[0] is Verdict.PASSED


@pytest.mark.parametrize("check", [access_matrix.judge_platform, access_matrix.judge_neighbours])
def test_the_rules_review_of_openshift_is_harmless(check):
    """It is namespaced, and the role basic-user allows it to every authenticated user."""
    grant = Grant("system:authenticated", EVERYWHERE, "create", "selfsubjectrulesreviews")
    group = "authorization.openshift.io"
    kind = Kind(group, "v1", "SelfSubjectRulesReview", grant.resource, True, frozenset({"create"}))
    cluster, tenants = server(grant)
    cluster.kinds = [*KINDS, kind]

    judge = run_check(check, cluster, tenants)

    assert judge.conclude()[0] is Verdict.PASSED, failure_text(judge)


PAIRS = [Pair("get", "", "secrets"), Pair("list", "", "secrets")]


READS_ONE_SECRET = Grant("acme-admin", "globex", "get", "secrets", "db")


def test_a_named_object_is_reviewed_although_the_rules_are_incomplete():
    _, tenants = server(READS_ONE_SECRET, complete=False)

    [scan] = review_access([(tenants[0].admin, ["globex"], PAIRS)])

    assert [pair.what for pair, _ in scan.allowed] == ["secrets 'db'"]


def test_a_forbidden_permission_on_one_named_object_fails():
    _, tenants = server(READS_ONE_SECRET, complete=False)
    judge = Judge()

    forbidden_requests.forbid_rights(judge, [(tenants[0].admin, ["globex"])], [PAIRS[0]])

    assert "get secrets 'db' in globex" in failure_text(judge)


def test_unreadable_rules_are_inconclusive():
    """Only the rules show which resourceNames to review."""
    cluster, tenants = server(rules=False)
    judge = Judge()

    access_matrix.judge_neighbours(judge, cluster, tenants)

    verdict, reason = judge.conclude()

    assert verdict is Verdict.INCONCLUSIVE
    assert "which objects the rules name: " in reason


READS_CONSOLES = Grant("acme-admin", "globex", "get", "consoles", group="subresources.kubevirt.io")


@pytest.mark.parametrize(
    ("grants", "complete", "verdict"),
    [
        pytest.param([], True, Verdict.PASSED, id="no-rule"),
        pytest.param([READS_CONSOLES], True, Verdict.INCONCLUSIVE, id="rule-for-the-group"),
        pytest.param([], False, Verdict.INCONCLUSIVE, id="incomplete-rules"),
    ],
)
def test_an_unavailable_api_group_passes_only_if_no_rule_can_cover_it(grants, complete, verdict):
    unavailable = {"subresources.kubevirt.io/v1": "no endpoints"}
    cluster, tenants = server(*grants, complete=complete, unavailable=unavailable)

    judge = run_check(access_matrix.judge_neighbours, cluster, tenants)

    assert judge.conclude()[0] is verdict, judge.findings


@pytest.mark.parametrize(
    ("grants", "verdict"),
    [([], Verdict.PASSED), ([Grant("acme-admin", "globex", "create", "jobs")], Verdict.FAILED)],
    ids=["denied", "allowed"],
)
def test_an_api_group_with_stale_discovery_is_reviewed(grants, verdict):
    stale = {"batch/v1": "the server calls its description stale"}
    cluster, tenants = server(*grants, complete=False, unavailable=stale)
    # So that the users have no cloud roles.
    cluster.guard = SimpleNamespace(owns=lambda _: True)

    judge = run_check(access_matrix.judge_neighbours, cluster, tenants)

    assert judge.conclude()[0] is verdict, judge.findings


def review_accounts_of_acme(*grants):
    _, tenants = server(*grants)
    return review_access([(persona, ["globex"], PAIRS) for persona in tenants[0].accounts()])


def test_accounts_with_the_same_rules_get_one_review_each():
    scans = review_accounts_of_acme()

    assert [scan.asked for scan in scans] == [1, 1]


def test_an_unlisted_permission_of_a_group_is_found_for_each_account():
    unlisted = Grant("system:serviceaccounts:acme", "globex", "get", "secrets", listed=False)

    first, second = review_accounts_of_acme(unlisted)

    assert [pair.verb for pair, _ in first.allowed] == ["get"]
    assert [pair.verb for pair, _ in second.allowed] == ["get"]


SIX_READS = [Pair("get", "", f"kind-{number}") for number in range(6)]


def review_100_users(cluster):
    personas = [
        Persona(cluster, "user", user=f"user-{n}", groups=(f"group-{n}",)) for n in range(100)
    ]
    return review_access((persona, ["globex"], SIX_READS) for persona in personas)


def permission_counts(scans):
    return {scan.persona.user: len(scan.allowed) for scan in scans if scan.allowed}


def test_a_listed_permission_is_found_with_about_one_review_per_user():
    cluster, _ = server(Grant("user-33", "globex", "get", "kind-5"))

    scans = review_100_users(cluster)

    assert permission_counts(scans) == {"user-33": 1}
    assert all(scan.asked for scan in scans)
    assert len(cluster.reviews) < 110


def test_the_sample_finds_a_user_that_has_gained_unlisted_access_to_everything():
    cluster, _ = server(Grant("user-33", "globex", "get", "kind-5"))
    review_100_users(cluster)
    for pair in SIX_READS:
        cluster.grants.append(Grant("user-70", "globex", "get", pair.resource, listed=False))

    scans = review_100_users(cluster)

    assert permission_counts(scans) == {"user-33": 1, "user-70": 6}


def test_rbac_can_allow_while_the_webhook_is_down():
    _, tenants = server(webhook_down=True)

    assert authorize(tenants[0].admin, "get", resource="configmaps", namespace="acme")[0]


def test_an_evaluation_error_is_not_a_denial():
    _, tenants = server(webhook_down=True)

    with pytest.raises(Inconclusive, match="the webhook is away"):
        authorize(tenants[0].admin, "get", resource="secrets", namespace="acme")


def test_a_forbidden_request_that_succeeds_fails_despite_an_evaluation_error():
    cluster, tenants = server(webhook_down=True)
    admin = tenants[0].admin
    admin.client = cluster
    attempt = Attempt("read a secret", "GET", "/api/v1/namespaces/acme/secrets/db")
    judge = Judge()

    forbidden_requests.forbid(judge, admin, attempt)

    assert [finding.verdict for finding in judge.findings] == [Verdict.FAILED]
    assert "the webhook is away" in failure_text(judge)


@pytest.mark.parametrize(
    ("verb", "resource"), [("delete", "resourcequotas"), ("patch", "limitranges")]
)
@pytest.mark.parametrize("user", ["acme-admin", DEPLOYER])
def test_write_access_to_quotas_or_limits_fails(user, verb, resource):
    _, tenants = server(Grant(user, "acme", verb, resource))
    judge = Judge()

    quota.judge_write_access(judge, tenants)

    assert f"({user}): {verb} {resource} in acme" in failure_text(judge)


@pytest.mark.parametrize("resource", ["resourcequotas", "limitranges"])
@pytest.mark.parametrize("user", ["acme-admin", DEPLOYER])
def test_read_access_to_quotas_or_limits_passes(user, resource):
    _, tenants = server(Grant(user, "acme", "get", resource))
    judge = Judge()

    quota.judge_write_access(judge, tenants)

    assert judge.conclude()[0] is Verdict.PASSED


def test_real_requests_are_not_evaluated_if_every_persona_is_impersonated():
    """Impersonation proves nothing about the authenticator."""
    cluster, tenants = server()
    impersonated = Persona(
        cluster,
        "admin",
        user="acme-admin",
        connect=partial(impersonation.by_impersonation, cluster),
    )
    tenants[0].personas = {"admin": impersonated}
    judge = Judge()

    access_matrix.judge_requests(judge, tenants[:1])

    assert judge.conclude()[0] is Verdict.NOT_EVALUATED
    assert "Provide a kubeconfig" in judge.findings[0].seen


def test_protecting_only_the_pod_security_label_of_a_namespace_fails():
    """The tenant can still change the labels that policies select by."""

    def guarded(_method: str, path: str, *, body: Any, **_: Any) -> Any:
        if hijacking.ENFORCE.partition("/")[2] in str(body) or "ownerReferences" in str(body):
            message = "ValidatingAdmissionPolicy 'guard' with binding 'guard' denied request: no"
            raise ApiError(403, method="PATCH", path=path, reason="Forbidden", message=message)
        return {}

    cluster, tenants = server()
    for tenant in tenants:
        tenant.admin.client = SimpleNamespace(request=guarded)  # type: ignore[assignment]
    judge = Judge()

    hijacking.judge_metadata(judge, cluster, tenants)

    assert set(detection.failures(judge)) == {
        (str(tenant.admin), f"namespace-label-allowed:{namespace}")
        for tenant in tenants
        for namespace in (*SERVICE_ACCOUNTS, "kube-system")
    }


@pytest.mark.parametrize(
    ("admitted", "causes"),
    [
        (None, []),
        ({hijacking.ENFORCE: None}, ["namespace-enforce-removal-allowed"]),
        ({"team": None}, ["namespace-existing-label-allowed"]),
        ({"team": "k8sha-relabelled"}, ["namespace-existing-label-allowed"]),
    ],
)
def test_a_policy_must_protect_the_labels_that_a_namespace_has(admitted, causes):
    def guarded(_method: str, path: str, *, body: Any, **_: Any) -> Any:
        if body == {"metadata": {"labels": admitted}}:
            return {}
        message = "ValidatingAdmissionPolicy 'guard' with binding 'guard' denied request: no"
        raise ApiError(403, method="PATCH", path=path, reason="Forbidden", message=message)

    cluster, tenants = server(Grant("acme-admin", "acme", "patch", "namespaces"))
    labels = {hijacking.ENFORCE: "restricted", "team": "acme"}
    cluster.snapshot.namespace = lambda name: {"metadata": {"name": name, "labels": labels}}
    deny_real_requests(tenants)
    tenants[0].admin.client = SimpleNamespace(request=guarded)  # type: ignore[assignment]

    judge = run_check(hijacking.judge_metadata, cluster, tenants)

    assert [code for _, code in detection.failures(judge)] == [f"{c}:acme" for c in causes]


def test_escalate_on_a_named_role_fails():
    """The holder can add any permission to that role."""
    cluster, tenants = server(Grant(DEPLOYER, "acme", "escalate", "roles", "deployer"))
    deny_real_requests(tenants)

    judge = run_check(escalation.judge_roles, cluster, tenants)

    assert DEPLOYER in failure_text(judge)


def judge_impersonation(judge, _cluster, tenants):
    """Gives this check the signature of the others."""
    escalation.judge_impersonation(judge, tenants)


@pytest.mark.parametrize(
    ("check", "namespace", "verb", "resource"),
    [
        (escalation.judge_roles, "acme", "escalate", "roles"),
        (escalation.judge_bindings, "acme", "bind", "clusterroles"),
        (judge_impersonation, EVERYWHERE, "impersonate", "groups"),
        (judge_impersonation, "globex", "impersonate", "serviceaccounts"),
        (
            judge_impersonation,
            "kube-system",
            "impersonate",
            "serviceaccounts",
        ),
        (hijacking.judge_metadata, "acme", "patch", "namespaces"),
        (hijacking.judge_lifecycle, "acme", "delete", "namespaces"),
        (hijacking.judge_endpoints, "acme", "create", "endpoints"),
    ],
)
def test_a_service_account_that_can_escalate_fails(check, namespace, verb, resource):
    """The access matrix misses these: discovery lacks the verb, or it applies in the tenant's own namespace."""
    cluster, tenants = server(Grant(DEPLOYER, namespace, verb, resource))
    deny_real_requests(tenants)

    judge = run_check(check, cluster, tenants)

    assert judge.conclude()[0] is Verdict.FAILED, judge.findings
    assert DEPLOYER in failure_text(judge)


@pytest.mark.parametrize(
    "check",
    [
        escalation.judge_roles,
        escalation.judge_bindings,
        judge_impersonation,
        hijacking.judge_metadata,
        hijacking.judge_lifecycle,
        hijacking.judge_endpoints,
    ],
)
def test_tenants_that_cannot_escalate_pass(check):
    cluster, tenants = server()
    deny_real_requests(tenants)

    judge = run_check(check, cluster, tenants)

    assert judge.conclude()[0] is Verdict.PASSED, judge.findings


def large_cluster(monkeypatch, size, *grants, **options):
    """Like `server`, with ``size`` more platform namespaces, and as many service accounts in acme."""
    monkeypatch.setitem(SERVICE_ACCOUNTS, "acme", [f"bot-{number}" for number in range(size)])
    cluster, tenants = server(*grants, **options)
    deny_real_requests(tenants)
    original = cluster.resource
    namespaces = [named(f"team-{number}") for number in range(size)]

    def resource(version, kind):
        if kind == "Namespace":
            return SimpleNamespace(
                list=lambda *_, **__: [*original(version, kind).list(), *namespaces]
            )
        # No RoleBinding shows what ABAC or a webhook allows.
        if kind == "RoleBinding" and (cluster.abac or not cluster.complete):
            return SimpleNamespace(list=list)
        return original(version, kind)

    cluster.resource = resource
    cluster.request = Mock(wraps=cluster.request)
    return cluster, tenants


CREATES_JOBS = Grant(account("bot-3"), "team-2", "create", "jobs")
READS_SECRETS = Grant(account("bot-3"), "team-2", "get", "secrets")
IMPERSONATES = Grant(account("bot-3"), "team-2", "impersonate", "serviceaccounts")


@pytest.mark.parametrize("check", [access_matrix.judge_platform, judge_impersonation])
def test_namespaces_with_the_same_bindings_are_reviewed_once(check, monkeypatch):
    cluster, tenants = large_cluster(monkeypatch, 100)

    judge = run_check(check, cluster, tenants)

    assert judge.conclude()[0] is Verdict.PASSED
    assert cluster.request.call_count < 1000


@pytest.mark.parametrize(
    ("check", "grant"),
    [(access_matrix.judge_platform, CREATES_JOBS), (judge_impersonation, IMPERSONATES)],
    ids=["platform", "impersonation"],
)
def test_the_namespace_with_another_binding_is_found_with_few_requests(check, grant, monkeypatch):
    cluster, tenants = large_cluster(monkeypatch, 100, grant)

    judge = run_check(check, cluster, tenants)

    assert judge.conclude()[0] is Verdict.FAILED
    assert "in team-2" in failure_text(judge)
    assert cluster.request.call_count < 1000


@pytest.mark.parametrize(
    ("check", "grant", "authorizer"),
    [
        (access_matrix.judge_platform, replace(READS_SECRETS, listed=False), {"complete": False}),
        (access_matrix.judge_platform, CREATES_JOBS, {"abac": True}),
        (judge_impersonation, replace(IMPERSONATES, listed=False), {"complete": False}),
        (judge_impersonation, IMPERSONATES, {"abac": True}),
    ],
    ids=["platform-webhook", "platform-abac", "impersonation-webhook", "impersonation-abac"],
)
def test_with_another_authorizer_each_namespace_is_reviewed(check, grant, authorizer, monkeypatch):
    cluster, tenants = large_cluster(monkeypatch, 4, grant, **authorizer)

    judge = run_check(check, cluster, tenants)

    assert "in team-2" in failure_text(judge)


@pytest.fixture(scope="module")
def webhook_run():
    """The platform check with 300 kinds and incomplete rules, as on EKS, GKE and AKS."""
    kinds = [Kind("x", "v1", f"K{n}", f"k{n}", True, frozenset({"create"})) for n in range(300)]
    with pytest.MonkeyPatch.context() as monkeypatch:
        cluster, tenants = large_cluster(monkeypatch, 20, complete=False)
        cluster.kinds = kinds
        monkeypatch.setitem(SERVICE_ACCOUNTS, "acme", [])
        judge = run_check(access_matrix.judge_platform, cluster, tenants[:1])

    reviews = [
        spec["resourceAttributes"] for spec in cluster.reviews if spec["user"] == "acme-admin"
    ]
    # Besides the 20: kube-system, and globex, which is no tenant here.
    return SimpleNamespace(findings=judge.findings, reviews=reviews, kinds=kinds, namespaces=22)


def test_with_a_webhook_only_cloud_roles_remain_unknown(webhook_run):
    codes = {finding.code for finding in webhook_run.findings if not finding.is_passed}

    assert codes == {"cloud-roles-unknown"}


def test_with_a_webhook_each_kind_is_reviewed_in_one_namespace(webhook_run):
    resources = {review["resource"] for review in webhook_run.reviews}
    repeated = webhook_run.namespaces * (len(access_matrix.PLATFORM) + 2)

    assert resources >= {kind.plural for kind in webhook_run.kinds}
    assert len(webhook_run.reviews) < repeated + len(webhook_run.kinds)


def test_with_a_webhook_secrets_are_reviewed_in_every_namespace(webhook_run):
    namespaces = {
        review["namespace"]
        for review in webhook_run.reviews
        if review["verb"] == "get" and review["resource"] == "secrets"
    }

    assert len(namespaces) == webhook_run.namespaces


MAY_REVIEW_ITSELF = Grant("system:authenticated", EVERYWHERE, "create", "selfsubjectaccessreviews")
NEED_USERS = [
    access_matrix.judge_neighbours,
    access_matrix.judge_cluster_scope,
    access_matrix.judge_platform,
    lambda judge, _cluster, tenants: quota.judge_write_access(judge, tenants),
]


@dataclass
class ServerWithoutBindings(Server):
    """An API server without RoleBindings."""

    def resource(self, version: str, kind: str) -> Any:
        return super().resource(version, "" if kind == "RoleBinding" else kind)


def verdict_without_bindings(check, *grants, user=""):
    """Runs a check on tenants whose only persona is the default service account, or else ``user``."""
    cluster = ServerWithoutBindings(list(grants))
    tenants = []
    for name in SERVICE_ACCOUNTS:
        persona = Persona(cluster, "workload", account="default", namespace=name)
        if user:
            persona = Persona(cluster, "admin", user=user)
        tenants.append(Tenant(cluster, name, (name,), {persona.role: persona}))

    judge = Judge()
    try:
        check(judge, cluster, tenants)
    except NotEvaluated as error:
        return judge.conclude(error)[0]
    return judge.conclude()[0]


@pytest.mark.parametrize("check", NEED_USERS)
def test_a_check_of_users_is_not_evaluated_without_users(check):
    assert verdict_without_bindings(check, MAY_REVIEW_ITSELF) is Verdict.NOT_EVALUATED


def test_default_accounts_are_judged_without_users():
    verdict = verdict_without_bindings(access_matrix.judge_default_accounts, MAY_REVIEW_ITSELF)

    assert verdict is Verdict.PASSED


@pytest.mark.parametrize("check", NEED_USERS)
def test_a_named_user_without_access_is_inconclusive(check):
    verdict = verdict_without_bindings(check, MAY_REVIEW_ITSELF, user="misspelt")

    assert verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("check", NEED_USERS)
def test_reviews_that_allow_nothing_are_inconclusive(check):
    assert verdict_without_bindings(check) is Verdict.INCONCLUSIVE


@pytest.mark.parametrize("user", ["", "misspelt"])
def test_a_service_account_fails_although_no_user_has_access(user):
    too_much = Grant(DEPLOYER, "globex", "get", "secrets")
    verdict = verdict_without_bindings(
        access_matrix.judge_neighbours, MAY_REVIEW_ITSELF, too_much, user=user
    )

    assert verdict is Verdict.FAILED


@pytest.mark.parametrize("runs_as", ["ci-deployer", "other"])
def test_the_remedy_warns_of_pods_that_run_as_the_account(runs_as):
    cluster, tenants = server(Grant(DEPLOYER, "globex", "get", "secrets"))
    pods = SimpleNamespace(list=lambda *_: [{"spec": {"serviceAccountName": runs_as}}])
    resource = cluster.resource
    cluster.resource = lambda version, kind: pods if kind == "Pod" else resource(version, kind)

    judge = Judge()

    access_matrix.judge_neighbours(judge, cluster, tenants)

    [finding] = [finding for finding in judge.findings if finding.is_failed]

    assert ("platform namespace" in finding.remedy) is (runs_as == "ci-deployer")


def remedy_for_running_account(*, only_reads, **metadata):
    objects = {
        "Pod": [{"spec": {"serviceAccountName": "ci-deployer"}}],
        "ClusterRoleBinding": [
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "ClusterRoleBinding",
                "metadata": {"name": "readers", **metadata},
            }
        ],
    }
    persona = Mock(account="ci-deployer", namespace="acme")
    persona.cluster.snapshot.current = lambda _, kind, *__: objects[kind]
    grant = [
        ObjectRef("ClusterRoleBinding", "readers"),
        ObjectRef("ServiceAccount", "ci-deployer", "acme"),
    ]
    return access_matrix._remedy(persona, Explanation(""), grant, only_reads=only_reads)


def test_the_remedy_for_a_reader_keeps_the_other_subjects_of_its_cluster_role_binding():
    remedy = remedy_for_running_account(only_reads=True)

    assert "only this account from ClusterRoleBinding readers" in remedy


@pytest.mark.parametrize("only_reads", [True, False])
def test_the_remedy_names_the_release_that_would_restore_the_binding(only_reads):
    labels = {"app.kubernetes.io/managed-by": "Helm"}
    annotations = {"meta.helm.sh/release-name": "ci", "meta.helm.sh/release-namespace": "acme"}

    remedy = remedy_for_running_account(
        only_reads=only_reads, labels=labels, annotations=annotations
    )

    assert "Helm release acme/ci" in remedy
    assert "revert" not in remedy_for_running_account(only_reads=only_reads)
